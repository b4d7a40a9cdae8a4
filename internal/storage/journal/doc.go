// Package journal makes the appends to all logs of one log directory durable with one fsync.
//
// A log writes to its segment, and adds the same bytes to its Stream. The entries of all streams form a group, which is written and
// fsynced while the next one fills. The checkpoint flushes one log after another, and releases the files that held their entries. After
// a crash, Replay gives a log what its segments lack. docs/contributors/formats/journal.md has the format.
//
// That writes each byte twice. So a log whose appends are large bypasses the journal, and fsyncs its segment in place. While writes queue
// for the disk, the journal measures whether that pays for smaller appends too (way.go), and gathers their fsyncs in rounds (round.go).
//
//	J1  Stream.Durable passes a record only if it and all before it are in fsynced segments or fsynced groups
//	J2  a group whose write or fsync failed counts for nothing: its logs must flush their segments, and its file gets no other group
//	J3  a file is released only after each stream with an entry in it was flushed, forgotten or parked, and after all older files
//	J4  a group is written only after the one before it was fsynced or has failed, so only the last group of a file can be torn
//	J5  each file has a random salt, so the bytes of another file never pass for a group
//	J6  there are at most filesMax files and two groups; Add never waits, and leaves out what does not fit; AwaitRoom is bounded
//	J7  after Purge, no file has a byte from before its position, except the parked entries of a log that is not open
//	J8  on a disk that keeps up, a record leaves the files within AgeMax, and within ExpiryMax of Expire or Forget, unless it is parked
//	J9  Replay reports a loss if damage, or a mark that someone else has removed, may have kept an acknowledged record from the log
//	J10 an invalid last group puts the journal in doubt, unless the file ends within it or it has gained a blank sector;
//	    one that this run has fsynced is always damage
//	J11 rounds begin only after writes have queued for the disk, and go on only while they are faster than the journal was then
//	J12 a round makes nothing durable by itself: it calls its logs' Flush, and when it ends or gives up, leaves the rest to each log
//	J13 rounds lower the size from which a log bypasses the journal only while a file or a group has an entry of that log
//
// The journal knows no truncations. A log that removes records takes a new Token, and its old entries then belong to nobody.
package journal

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Short names for types of lower layers.
type (
	Offset         = record.Offset
	TopicPartition = logfile.TopicPartition
)
