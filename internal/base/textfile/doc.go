// Package textfile reads text files as editors and shells save them.
//
//	I1  a file with a byte order mark, or in UTF-16, reads like the same text in UTF-8; so do such files joined at a line break
//	I2  the bytes of any other file are returned unchanged
//	I3  no line that Lines returns has a byte order mark, a line break or text in another encoding
//
// File formats are left to the caller.
package textfile
