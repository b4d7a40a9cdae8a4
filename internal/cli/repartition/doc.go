// Package repartition is `quire topic repartition`. It is an ordinary client. It keeps the state of a copy in a topic of its own, the
// progress topic, so that a later run can continue.
//
//	I1  records, the source's positions and the records' origins are committed in one transaction
//	I2  a run acts on the stored state only after it has fenced all earlier runs and read the progress topic up to its own first entry
//	I3  a record with a key is copied only from the partition that the partitioner gives it, unless the user accepts a merge by time
//	I4  until the finish, the target's configs let nothing delete or change a record, and a record of another producer ends the copy
//	I5  every group gets an offset in the target, which is not after any record that the group has not read in the source
//	I6  records that left the source before they were copied end the copy, and so does a copied value whose tombstone left it
//	I7  memory is readBytes, one transaction, one fetch, one record for each partition and removedPerCheck origins;
//	    every wait ends after the job's patience
//	I8  a target that is to have retention.exact is written in segments that keep its bound, or the finish warns
//	I9  a source that was truncated below a position ends the copy, even if it has grown beyond that position again
//	I10 before the first record, a Quire cluster knows that the target is a copy of the source
//	I11 the finish moves no group and sets no config if retention would then delete copied records, unless it was told to
//	I12 a record that was read before an erasure is dropped, or written in a transaction that the erasure waits for
//
// Partition 0 of the progress topic has JSON objects with "format":1, whose fields and map keys replace those of earlier ones: the topics'
// ids, the positions in the source, and counts. Partition 1 has one record for each transaction, with four unsigned varints for each
// copied record: source partition, source offset, target partition, target offset. An offset is stored as the difference from the one
// before in that partition and record. docs/how-to/repartition.md has the behaviour that users see.
package repartition
