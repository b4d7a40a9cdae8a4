// Package migrate is `quire migrate`, which tells whether a node of Apache Kafka can switch to Quire.
//
//	I1  it writes and locks nothing, so the node may be running
//	I2  it checks files with the code that startup uses
package migrate
