// Package schemaregistry serves Confluent's Schema Registry API from the topic _schemas, in the format of Confluent's registry.
//
// Every node that serves the API keeps a copy of the topic in memory, and reads it to its end before it answers. A route is a function
// of that copy: it returns a response, and the records that the request adds. A request that adds records is run again by the leader
// of the topic's partition, which is the only writer.
//
//	I1  a change is acknowledged only when its records are committed
//	I2  records are appended only directly after the records from which they were decided, and in the same leader epoch
//	I3  a refusal, and so each "not found", reflects every change that was acknowledged before its request. So does a success, except
//	    in the seconds until a leader that is cut off notices that, and for what never changes: while the topic cannot be read,
//	    the copy still serves the schemas that it has by id, GUID or version number
//	I4  no deletion of a schema frees its id, except for an import: the highest id of a context stays in the topic. An id can come
//	    again only if the topic itself is deleted, or loses records in a way that I6 does not cover
//	I5  compaction changes nothing that the API shows: a record is replaced under every spelling of its key, and a copy that may have
//	    missed a tombstone is read again
//	I6  a damaged or lost record is reported and skipped. Its id is not given to another schema if the lost offsets are known, nor is
//	    its version if its key can be read
//	I7  nothing is written while the group of another registry has members
//	I8  a caller reads and changes only the subjects that its ACLs allow
//	I9  requests, their work and their waits are bounded
//	I10 a validated record passes only if its id was registered under its subject when the copy was last read. It is refused for good
//	    only under I3
//	I11 a topic runs few costly checks of data at a time, and its other batches wait without what other topics need
//	I12 the mode count refuses no record and makes no producer wait: it checks copies after the append, and counts what it skips
//	I13 a record that no attempt could check is refused for good, and a retriable error is only for a cause that can pass
//	I14 only a record's producer is told any of its content. The log and the reasons in a Status have none
//
// A Registry holds no copy until it is used. docs/decisions/0073 gives the reasons for this design.
//
// These are the reasons for some details:
//   - Before a refusal, a node asks the other replicas whether they know of a newer leader (I3), because a deserializer does not retry a
//     404. While the topic cannot be read, a request that the copy cannot answer gets 503 after 15 seconds.
//   - The copy is rebuilt after each change of leader, because an unclean election can change the log, and after a gap in the offsets.
//   - A permanent deletion first writes the highest id into a NOOP record, which other registries ignore (I4).
//   - An id is reserved for each lost offset (I6). If the end of the log is lost, their number is unknown, so changes are refused until an
//     operator acknowledges the loss.
//   - The first change creates the topic. Until then it can be restored from a backup, and a test sees no topic that it did not create.
//   - Another registry is recognized by a group with the protocol type sr (I7), because the group's id can be configured.
package schemaregistry
