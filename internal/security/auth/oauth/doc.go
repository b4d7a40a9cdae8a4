// Package oauth is both sides of SASL/OAUTHBEARER (RFC 7628), configured by Kafka's sasl.oauthbearer.* settings.
//
//	I1  a server with a JWKS endpoint accepts only tokens signed by one of its public keys
//	I2  a login with a known key never waits for the JWKS endpoint, and no client causes more than one fetch a second
//	I3  every HTTP request is bounded in time and size
//	I4  no error holds a token or a client secret
package oauth
