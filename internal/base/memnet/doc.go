// Package memnet is the TCP stack of one host, in memory. Only the port of an address selects a listener.
//
//	I1  every wait is durable in the sense of testing/synctest
//	I2  a write waits only while bufferMax bytes are unread, so clients can pipeline requests, which net.Pipe does not allow
//	I3  a port that the network chose is never chosen again
package memnet
