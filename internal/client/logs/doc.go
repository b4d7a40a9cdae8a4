// Package logs reads chosen offsets of partitions at their leaders, one fetch at a time. It needs no consumer, so it also works
// inside a node, with the permissions of the console's user.
//
//	I1  a read ends before its span does only if the leader says that the log ends there
//	I2  a record of a transaction counts as committed only below the last stable offset
package logs
