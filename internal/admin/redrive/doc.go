// Package redrive sends the dead letters of a share group back to their topics, for quire group redrive and the console.
// It is a client, and acts with its caller's permissions. A dead letter need not have a copy, so each original is read again.
//
//	I1  the progress is the committed offsets of deadletter.ProgressGroup on the dead-letter topic. It passes a dead letter only
//	    after all in-sync replicas have the record, or after the original was found to be gone. So an interrupted run loses none,
//	    and the next may send some twice
//	I2  a run ends where its plan ended, so a record that is given up again meanwhile waits for the next
//	I3  a record goes to the partition of its original, with that key, value and headers, and with the present time
//	I4  an original counts as gone only if its leader says so. Any other failure ends the run
//	I5  a dead letter's own copy is sent only on request, and never for a gap in the log, which an erasure may have left
//
// Dead letters are never deleted here, and those of other groups in the same topic are passed over.
package redrive
