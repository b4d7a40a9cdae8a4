// Package datafile writes and reads the Parquet files of a table. Each has the columns of one version of the table's schema, with their
// ids. It uses only encodings that every reader knows: plain values in pages of version 1, compressed with zstd.
//
//	I1  a Writer holds one row group in memory, and a Reader one page and the Places of one row group
//	I2  a copy has the values of its original unchanged, and fails if a page does not match its checksum
//	I3  the temporary file of a Writer has no name, where the system allows that, so a killed process leaves no rows behind
//
// The package runs no goroutines.
package datafile
