// Package declared reads and writes the YAML files of quire apply, which say what a cluster should have. Package plan compares
// them with a cluster.
//
//	I1  reading what Write wrote gives the same Set
//	I2  a file is either understood whole or refused, and each problem names its file and line
//	I3  no error contains a password, even one that was typed into a file by mistake
//	I4  reading takes time in proportion to the file, whatever its aliases are
//
// The package opens no connection.
package declared
