// Package httpserver has what a node's HTTP listeners share: a bounded HTTP server, and logins by the users of the
// node's Kafka listeners or by single sign-on.
//
//	I1  a server needs a login if any Kafka listener does or it has single sign-on, and is closed if it can check no login
//	I2  connections and sessions are bounded
//	I3  a session ends when the credential that began it is deleted or replaced, or the identity provider no longer vouches for it
//	I4  a password, a token or a certificate gives the user that a Kafka listener would give for it alone
package httpserver
