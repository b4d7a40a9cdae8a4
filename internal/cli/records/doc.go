// Package records implements the commands for records: quire produce, quire consume, quire copy and quire topic trim.
// It keeps the invariants of package command, and a copy keeps these:
//
//	I1  a chunk and the positions after it are committed in one transaction, and a run begins at the committed positions. So the
//	    target gets each selected record once, unless that is rejected, erased, or deleted from the source before a run reads it
//	I2  a target with records gets no more without --append, unless it has the progress of the same copy
//	I3  before the first record, nobody may read the target who may not read the source, unless --no-acls is given
//	I4  a chunk is committed only if neither topic has got an erase request between its reading and its writing
//	I5  with a Redaction, the writer gets only redacted values, and none before each field has been found in some record
//	I6  a key's records come from one partition, or keep their partitions, unless --any-order is given. A copy does not continue
//	    if a topic has gained partitions, and its records would no longer go where the first run put them
//	I7  a key that a compacted source has deleted does not live on in the copy. Only --until, --count and the filters of keys and
//	    partitions leave a later tombstone out, and a copy does not continue if the source may have removed one that it has not read
package records
