// Package certgen creates a private certificate authority and issues certificates, for `quire init` and for tests.
//
//	I1  every key is a new ECDSA P-256 key, written as PKCS #8, which Java and OpenSSL both read
//	I2  a certificate without host names cannot identify a server
package certgen
