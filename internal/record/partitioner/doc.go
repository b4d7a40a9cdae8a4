// Package partitioner has the functions with which the common producers choose a key's partition.
//
//	I1  a partitioner gives a key the partition that the clients in its comment give it
package partitioner
