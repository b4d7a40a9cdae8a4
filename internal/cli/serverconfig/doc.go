// Package serverconfig reads and validates a server.properties for the commands that start or check a node.
//
//	I1  they all decide by File.Validate, so they agree
//	I2  validation binds no port and writes no file
package serverconfig
