// Package kerberos is both sides of SASL/GSSAPI (RFC 4752) without a security layer, configured like Java's Krb5LoginModule.
// The gokrb5 library does the cryptography.
//
//	I1  a client's name and realm come from the ticket, which the KDC sealed, and never from its own authenticator
//	I2  a process accepts an authenticator once
//	I3  damaged tokens and files give an error, never a panic, and no error holds a key
//	I4  keytabs and ticket caches are read when they are used, so they may be replaced
package kerberos
