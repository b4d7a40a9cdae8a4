// Package table turns the rows of a CSV file into the JSON of records, and records into rows. The commands and the console share it.
//
// Open reads the whole file once. It finds the header, refuses what is wrong with the file as a whole, and decides for each column
// which decimal mark and which order of day and month its cells show. Table.Records then converts each row by those decisions.
// Of a text that has not ended, Open reads the start, and Table.Records checks each further row as it comes.
// Errors name the flags of `quire produce`.
//
//	I1  a cell that has two readings is refused, unless another cell of its column or an option excludes one of them
//	I2  all cells of a column are read in the same way
//	I3  a line or a column with text in it is left out only if an option says so, or Table.Notes reports it
//	I4  memory does not grow with the number of rows
//	I5  no cell that is exported begins like a formula, and importing it gives the text that it was made of
package table
