// Package sharefetch serves share consumers on a partition's leader. It keeps their share sessions, and connects the state
// machines of package sharepartition to the log, the clock and the share coordinator. Between calls:
//
//	I1  a share partition delivers only in the leader epoch in which it read its state, which fences earlier leaders
//	I2  its first start offset is saved before any record is delivered
//	I3  an acknowledgement is confirmed only after the share coordinator has committed it
//	I4  a share partition is in memory only while a session uses it, it has dead letters to write, or a record backs off.
//	    Each new session, and each write of dead letters, checks that its state was not reset
//	I5  when a session or its connection ends, the member's records are released
//	I6  in a group with a dead-letter topic, a record that is given up is saved as archiving before its dead letter is written,
//	    and as archived only after package deadletter has settled it. A new leader resumes this without waiting for a session.
//	    So the dead letter arrives at least once, or its loss is reported
//	I7  a back-off outlasts the sessions of its partition. A new leader starts it again, once, at the start of its leadership
//
// Locks are taken in this order: session.mu, partition.saving, partition.mu, Manager.mu.
// Group membership, ACLs and the wire format are not known here.
package sharefetch
