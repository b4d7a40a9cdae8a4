// Package localcluster runs several combined nodes in one process, with a static quorum, and does to them what a test asks for.
// `quire dev` and package quiretest are thin layers over it.
//
//	I1  a node's ports stay reserved while it is stopped, so that a restart cannot lose them to another process
//	I2  Start and Restart return when every running node shows every running broker as unfenced
//	I3  the cluster's own requests use no listener of clients, so no login, ACL or injected fault stops them
//	I4  every listener is on loopback, except those that Access.ContainerHost asks for: one for Kafka clients, and the schema registry
//	I5  DeleteData deletes a topic of the start only if its partitions, replicas or configs cannot be restored
//	I6  Start and DeleteData return when every running node has what Hooks.Files declare
//
// In a forced rebalance, eager members revoke because they must rejoin, and cooperative ones get empty assignments until none owns a
// partition. Such a generation is stored without a group leader, so that a new coordinator rebalances again. In the consumer protocol, the
// target assignment is empty until every member has been told to revoke, or a short time has passed.
package localcluster
