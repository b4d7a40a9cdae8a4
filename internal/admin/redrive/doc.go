// Package redrive sends the dead letters of a share group back to their topics, for quire group redrive and the console.
// It is a client, and acts with its caller's permissions. A dead letter need not have a copy, so each original is read again.
//
//	I1  the progress is the committed offsets of deadletter.ProgressGroup on the dead-letter topic, with their metadata. It passes a
//	    dead letter only after all in-sync replicas have the record, or if that must never be sent, or if the user says so
//	I2  a run ends where its plan ended, so a record that is given up again meanwhile waits for the next
//	I3  a record goes to the partition of its original, with that key, value and headers, and with the present time
//	I4  an original counts as gone only if its leader says so. Any other failure ends the run
//	I5  a dead letter's own copy is sent only on request, never for a gap in the log, which an erasure may have left, and never to a
//	    compacted topic, which may have forgotten a later tombstone
//	I6  a record of a transaction is sent only once that is committed. A dead letter's own copy does not show its transaction
//	I7  a record is not sent to a compacted topic that has a later record of its key, unless that is aborted. A record in another
//	    partition is later unless its timestamp is older, and in any case if the key has moved there from the original's partition
//	I8  before a step writes, the progress names the producer id with which it does. The next run after an interruption finds the
//	    records of that producer, and continues its sequence. So no later run sends a dead letter again
//	I9  a run that sends reads and commits the progress as the only member of its group. One that has lost the membership begins no
//	    step. What it still writes of its last step has the sequence numbers of I8, of which a leader takes each only once
//
// Dead letters are never deleted here, and those of other groups in the same topic are passed over.
package redrive
