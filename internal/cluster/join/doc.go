// Package join lets a node with empty log directories find its cluster, and take a node id in it. See docs/decisions/0043.
//
//	I1  Find writes nothing, on this node or in the cluster
//	I2  a node never takes an id that a running node has, nor one with replicas or a vote unless their directories are given up
//	I3  a chosen id is registered before any directory is formatted with it
//
// The package keeps no goroutine running. Settings, listeners and the formatting itself are not known here.
package join
