// Package logfile walks the batches of a segment file for the offline tools.
//
//	I1  files are only read, and need not be intact
package logfile
