// Package deadletter writes the records that a share group gives up to the group's dead-letter topic, in the format of
// Kafka's KIP-1191. It keeps no queue: the share partition remembers which dead letters are due.
//
//	I1  Write settles an offset only when all in-sync replicas have its dead letter, or when the topic refuses it for a reason
//	    that a retry cannot cure
//	I2  a dead letter that is dropped, or lacks the copy that the group asks for, is logged and counted in Stats
//	I3  nothing is written to a topic that lacks errors.deadletterqueue.group.enable or the cluster's prefix
//	I4  a dead letter lacks its copy only if the leader's log has no such record, if an intact batch cannot be decoded, or if the
//	    topic refuses its size. It waits while the record is damaged or cannot be read
//	I5  a copy is written only after the metadata names its topic as an original of the dead-letter topic, if the controller can
//	    store that
package deadletter
