// Package partitioner has the functions with which the common producers choose a key's partition.
package partitioner
