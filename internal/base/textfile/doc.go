// Package textfile reads text files as editors and shells save them.
//
//	I1  a file with a byte order mark, or in UTF-16, reads like the same text in UTF-8
//	I2  the bytes of any other file are returned unchanged
//
// File formats and line endings are left to the caller.
package textfile
