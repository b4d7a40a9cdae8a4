// Package storage keeps the log of one partition in Apache Kafka's file formats. A Log is a sequence of segments, and only
// the last one, the active segment, grows. Between calls:
//
//	I1  a segment's base offset is at or beyond the end offset of the previous segment; compaction leaves gaps
//	I2  every byte between the log start offset and the recovery point has been fsynced, and every byte below StoredRecoveryPoint
//	I3  log start offset <= recovery point <= log end offset; only emptying the log and ExtendTo lower the log start offset
//	I4  a missing, malformed or zeroed offset or time index is rebuilt from the .log file; the batches confirm what an offset index says
//	I5  readers see an immutable list of segments, and only whole batches below the published end offset
//	I6  a failed write leaves no bytes, producer state or offsets behind; if it cannot be undone, the log fails
//	I7  a segment is renamed to .deleted before it is unlinked, and a Region of it stays readable
//	I8  every leader epoch that begins below the recovery point is durable; recovery reads the others from the batches
//	I9  compaction replaces whole segments by one durable swap; a crash leaves the old ones or the new ones
//	I10 retention depends only on the log's state and the time, and its explanation uses the same rules
//	I11 the .txnindex of a closed segment or a cleanly closed log is complete and durable; recovery rebuilds the active one
//	I12 a Region never returns bytes that were written after a truncation
//	I13 a remote segment counts only as far as its leader epochs agree with the log's; local retention deletes
//	    only what such segments hold and this broker has seen in its store; a read of an offset in neither tier fails
//	I14 the leader epoch cache gives each batch its own epoch; a checkpoint that does not is rebuilt when the log opens or,
//	    for older segments, by CheckEpochs, which EndOffsetForEpoch calls first and Epochs does not
//	I30 a closed segment is trimmed and has complete indexes on disk, or it has a roll mark, and the next start makes it so
//	I40 a read is empty or begins with a whole batch; clients take a fragment alone for a record that they can never read
//	I41 truncation and recovery remove segments one by one from the end, so that no crash leaves a gap; retention does so from the
//	    start for local copies and the metadata log, and otherwise relies on the stored log start offset
//
// # The segment API
//
// Whatever is not appending, reading, rolling, truncating, recovering or retaining is done by other packages, through View,
// SegmentReader, WithLock and Rewrite. They never write to a file of the log. Tiered storage also implements RemoteTier.
//
//	I15 a View's segments, sizes and end offset are of one moment; its bytes stay as they are unless View.Truncated is true
//	I16 a SegmentReader reads its segment until Close, even after a deletion or a swap, but never bytes that were truncated
//	I17 during WithLock nothing is truncated, swapped or deleted; nothing is appended or rolled either, except while a method of
//	    Locked waits for an fsync
//	I18 at most one Rewrite runs; its Replace changes nothing if an input was deleted or the log truncated since it began
//	I19 Relocate switches directories with appends blocked, and only after the copy is complete and durable
//	I38 a Backfill adds whole segments before the first one, last one first, so that no crash leaves a gap between segments
//	I20 a tiered log sends reads below its first segment to its RemoteTier, and fails them while it has none
//
// # Exact retention and the floor
//
// A step is Config.ExactStepMs. A record's time is its timestamp, or its append if it has none or one more than a step later.
//
//	I21 with retention.exact, a check leaves the log start offset at the first record whose time is within retention.ms, or at
//	    the high watermark; it passes no record whose timestamp and append are both within retention.ms
//	I22 with retention.exact, the first check later than retention.ms and two steps after an append removes its bytes
//	I23 retention.ms and retention.bytes delete no segment that Config.Floor keeps; a deletion that overrides it has an
//	    EventHoldOverridden
//
// # The batch filter
//
//	I24 once Config.Filter is set, no read returns a record that it removes, and no such record is written
//	I25 unless FilterPending, no file of the log has such a record, also after a crash, or a start with older copies of its files
//	I26 ReadRecords returns every record that Read does; from a filtered log, a copy of one, or with NoEmptyBatch, it returns an
//	    empty batch only if no record follows it below the limit
//
// # Backups
//
//	I27 while Revision stays the same, every batch at or above the log start offset stays the same
//
// # Whether a log's end can be trusted
//
// A log's endTrust (trust.go) knows how far its records survive a power cut, and whether it still has all that it acknowledged after a
// restart. When to flush is another question, which flush.go and journaling.go answer.
//
//	I28 no power cut loses a record below the SafeEnd of a durable log; SafeEnd reaches the end offset without further appends
//	I29 the journal's entries under the log's mark are a part of the log as it is now: the mark changes before a record is truncated
//
// # Damage
//
//	I31 the list of segments has only closed segments that are fsynced; it changes durably before one is deleted, replaced or cut
//	I32 a listed segment that is missing or short moves neither the log start offset nor any later segment; it is damaged until a
//	    Rewrite replaces it, also after a restart; no unlisted file hides the batches of a sound one
//	I33 a read skips no damage, and returns no batch unverified unless it was appended within two seconds or the reader trusts it
//	I34 retention.ms and retention.bytes raise the log start offset only where LogOptions.RetentionTime decides, or a Floor lets go
//	I35 retention and compaction remove only what LogOptions.Limits permits; with LogOptions.Expected, no file moves the log start offset,
//	    and a log that cannot prove to have all the rest is not Whole
//	I36 once a log is Whole again, its producers, transaction indexes and epochs are those of its batches; until then, it lists no
//	    aborted transactions that damage may have made incomplete
//	I37 a file that begins with another batch than its segment did is not read, rewritten or uploaded; it expires by its timestamps
//	    only while DiskFilling
//
// # A full disk
//
//	I39 appends that fit a log's Headroom need no free block; nor does retention, which may cut the Regions of the active segment for that
//
// # Locks
//
//	I42 no goroutine waits for an fsync while it holds a lock that appends or reads need, except:
//	    forAppend      the next append needs that fsync: of a roll, the first batch after a cut, the first empty batch, an undone write
//	    forOpening     while the log opens
//	    forClosing     while it closes, or its directory is renamed for deletion
//	    forTruncation  while it is truncated or emptied
//	    forMove        in Relocate (I19)
//	    forRepair      while an index is rebuilt, the state that damage hid is derived again, or retention finds an overwritten file
//	    forFullDisk    while retention reuses the active segment (I39)
//	    and when vfs.Cache takes the descriptor of a written file. A roll holds up only appends, and no reads or flushes.
//
// locks.go has the locks. In builds with invariants, an fsync that breaks I42 panics.
//
// A log that was closed cleanly keeps no file open: whatever changes its active segment calls openActive first.
//
// One goroutine at a time appends or truncates; any number read. The package knows nothing of sockets or Kafka's
// error codes. Package logdir owns the logs of a node, and package cleaner compacts them.
package storage

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Short names for types of lower layers.
type (
	Offset         = record.Offset
	Epoch          = record.Epoch
	TopicPartition = logfile.TopicPartition
)

// MetadataPartition is the partition of the metadata log.
var MetadataPartition = logfile.MetadataPartition
