// Package batchfile reads the record batches of a .log file, wherever its bytes are stored. It knows nothing of segments.
//
//	I1  a fault in the bytes and a failure to read them are reported separately
//	I2  a batch whose length field reaches past the end of the file is a fault, and no memory is allocated for it
package batchfile
