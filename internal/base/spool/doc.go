// Package spool keeps a stream of bytes, so that a command can read it several times.
//
//	I1  a Spool takes at most MemoryBytesMax of memory. More goes to a temporary file that only its owner can read
//	I2  that file has no name where the system allows it, so that it is gone however the process ends
package spool
