// Package oauth is both sides of SASL/OAUTHBEARER (RFC 7628), configured by Kafka's sasl.oauthbearer.* settings.
// It also has the console's login by OpenID Connect, whose tokens pass the same validation.
//
//	I1  a server with a JWKS endpoint accepts only tokens signed by one of its public keys
//	I2  a SASL login with a known key never waits for the JWKS endpoint, and no client causes more than one fetch a second
//	I3  every HTTP request is bounded in time and size
//	I4  no error holds a token or a client secret
//	I5  a user's groups come only from the provider, and are never taken as empty while they are unknown
//	I6  no account of the provider logs in as a local user, unless a setting names that user
//
// For I5, a login fails if the groups claim is malformed or too large, if it only points to another place, or if the UserInfo request
// fails. A user can edit the scopes of a console login, so one without groups also fails if the provider lists the granted scopes and a
// requested one is missing. If all were granted, an absent claim means no groups, because most providers leave out an empty list. Nodes
// accept each other's sessions only if they have the same settings for the prefix, the groups claim and the allowed groups.
package oauth
