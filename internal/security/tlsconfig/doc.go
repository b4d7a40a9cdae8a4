// Package tlsconfig turns Kafka's ssl.* settings into TLS configurations, for nodes and tools.
//
//	I1  a client always verifies the server's chain; only the host name check can be turned off
//	I2  a failed reload leaves the previous configuration in use
//	I3  sessions are not resumed, so every new connection is checked against the current truststore
//	I4  no error holds a password or a key
//	I5  where revocation is checked, a certificate without a current list from its authority is refused
package tlsconfig
