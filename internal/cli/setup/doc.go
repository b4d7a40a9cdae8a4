// Package setup is `quire init`, which writes the files of a cluster or a secured node, and its clients.
//
//	I1  no existing file is changed, and a failure removes what was written
//	I2  only the owner can read keys and passwords, and none is printed
package setup
