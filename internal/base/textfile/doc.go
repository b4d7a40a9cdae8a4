// Package textfile reads text as editors and shells save it. Only a byte order mark or the user names an encoding; none is guessed.
//
//	I1  a text with a byte order mark reads like the same text in UTF-8
//	I2  the bytes of any other text are returned unchanged, unless the caller names their encoding
//	I3  no line that Lines returns has a byte order mark, a line break or text in another encoding
//
// File formats are left to the caller.
package textfile
