// Package tlsio is a TLS connection that moves many records with each system call. crypto/tls alone makes one for every 16 KiB.
//
//	I1  a connection that waits for input holds no buffer of this package
//	I2  Write returns when all its records are with the operating system
//	I3  Close never waits
package tlsio
