// Package guard lists and counts the guards. A guard is anything that a node does by itself against a node, a replica or a client, or
// reports as a loss. See docs/decisions/0089.
//
//	I1  List has every guard, with its trigger and its action
//	I2  each firing is counted for the node that acts, whatever the log level
//	I3  a firing is logged with the attribute guard=NAME; a rate limit never drops a guard's first line
//
// A node's Counter travels in its loggers, so code fires a guard by logging through it: guard.Fence.Warn(log, "fenced a broker").
//
// These are not guards:
//
//   - the answer to a request that is invalid, exceeds a fixed size, or fails with an I/O error
//   - Kafka's semantics as the user has configured them: ACLs, quotas, retention, min.insync.replicas, bounds on timestamps, and the
//     timeouts of group members, transactions and idle connections
//   - planned work: a controlled shutdown, a preferred election, a reassignment, balancing, and a deletion that was asked for
//   - routine recovery: a raft election, cutting a torn or uncommitted tail, and rebuilding an index or a checkpoint
//   - a wait in a queue, a retry, a finding that only advises, and a start that fails
package guard
