// Package kafka07 implements the log of Kafka 0.7, in which an offset is the byte position of an entry in the partition.
// Server speaks the protocol of that version. docs/contributors/formats/classic-log.md describes entries, files and requests.
//
// Between calls:
//
//	I1  an entry's offset is its file's name plus its position in the file
//	I2  every file except the newest is durable, with its name; only the newest can be torn
//	I3  readers see an immutable list of segments, and only whole entries below the published end offset
//	I4  a failed append leaves nothing behind; if it cannot be undone, the log fails and every later call reports that
//	I5  the newest file is never deleted, so no offset is reused
//	I6  fewer than FlushMessages messages are unflushed, and none is older than FlushInterval
//	I7  a lost file leaves a gap, and a Reader continues after it
//
// One goroutine at a time appends; any number read.
package kafka07
