// Package columns decides which column of a table each field of a value goes to, and writes records as rows.
//
// A column remembers the names and aliases of the fields that it has taken: its sources. A field goes to a column that has one of its
// own as a source, and whose type holds its values or can be widened to. Otherwise it gets a new column.
//
//	I1  a column is never removed or renamed, and its type only widens, so every earlier file fits the newest schema
//	I2  no two fields of one type share a column, and no two columns of a struct have names that differ only in case
//	I3  a row is added whole or not at all
//	I4  a table has at most ColumnsMax columns, and a row a bounded number of values
//
// The package runs no goroutines.
package columns
