// Package saslclient builds the client side of each SASL mechanism from Kafka's settings, for tools and for logins between nodes.
//
//	I1  nothing is contacted before the first login
//	I2  no error holds a secret
package saslclient
