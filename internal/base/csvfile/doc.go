// Package csvfile splits CSV text into rows and cells, and quotes cells. It knows nothing of headers or types.
//
// It reads RFC 4180 with any separator and any line ends. A quotation mark that does not begin a cell is text. Package encoding/csv
// is not used: it turns CR LF within a cell into LF, does not know CR as a line end, does not tell "" from an empty cell, and either
// refuses `27" monitor` or accepts a quotation mark that is never closed.
//
//	I1  a cell has the bytes of the text, but for its quotation marks and the spaces outside them
//	I2  a Reader holds one row, of at most Dialect.RowBytesMax
//	I3  cells that AppendCell has written are read as the same texts, whichever of Separators is between them
package csvfile
