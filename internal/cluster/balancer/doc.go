// Package balancer decides which replicas move where: to empty a broker, to change a replication factor, or to even out a cluster.
// It also computes how many failures a cluster survives, and whether a node can stop. Its functions are pure and start no goroutines.
// The active controller carries out their plans, and the admin routes show them.
//
//	I1  a plan depends only on its Cluster, so planning again after any part of it continues the same work
//	I2  a replica moves only to a broker that is up, stays in the cluster and has room for it
//	I3  a move keeps the replication factor unless another was asked for, and a rebalance never narrows a partition's racks
//	I4  every move of a rebalance lowers an imbalance that later moves do not raise again, so it ends and nothing oscillates
//	I5  a batch is bounded for each broker and in total
//
// A node may stop unless a partition that takes writes now would stop taking them. Otherwise a cluster whose disks are all full could never
// get larger ones. In that check, a broker with one full or stalled disk counts as unavailable for all its partitions.
package balancer
