// Package join lets a node with empty log directories find its cluster, and take a node id in it. See docs/decisions/0043.
//
//	I1  Find writes nothing, on this node or in the cluster
//	I2  a node never takes an id that a running node has, nor one with replicas or a vote unless their directories are given up
//	I3  a chosen id is registered before any directory is formatted with it
//
// The package keeps no goroutine running. Settings, listeners and the formatting itself are not known here.
//
// A node reads the cluster id and the metadata log from the active controller, and is then formatted as by kafka-storage format
// --no-initial-controllers. One without an id takes that of the broker that is registered at its address, or else the id after the highest
// in use. The controller accepts one registration for each id, so nodes that join at once get different ids (I3). The formatting records
// the quorum in quorum-state, so the node cannot later start a cluster of its own.
package join
