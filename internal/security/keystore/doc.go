// Package keystore parses certificates and private keys in PEM, PKCS #12 and JKS.
//
//	I1  a damaged store gives an error, never a panic
//	I2  a returned private key matches the first certificate of its chain
package keystore
