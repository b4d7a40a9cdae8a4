// Package oauth is both sides of SASL/OAUTHBEARER (RFC 7628), configured by Kafka's sasl.oauthbearer.* settings.
// It also has the console's login by OpenID Connect, whose tokens pass the same validation.
//
//	I1  a server with a JWKS endpoint accepts only tokens signed by one of its public keys
//	I2  a SASL login with a known key never waits for the JWKS endpoint, and no client causes more than one fetch a second
//	I3  every HTTP request is bounded in time and size
//	I4  no error holds a token or a client secret
//	I5  a user's groups come only from the provider, and are never taken as empty while they are unknown
//	I6  no account of the provider logs in as a local user, unless a setting names that user
package oauth
