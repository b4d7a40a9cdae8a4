package storage

// An Event is something that happened to a partition's data, with its cause.
type Event struct {
	Partition TopicPartition
	Kind      EventKind
	Offset    Offset
	End       Offset     // only of an event of lost records: the offset after the last of them, or 0 if that is unknown
	MovedBy   StartMover // only of an EventLogStart
	// Cause is for people: the setting and its value, such as "segment.bytes 1048576 would be exceeded". No code reads it.
	Cause string
}

// An EventKind says what happened. Its text appears in the log and in JSON, and operators filter by it. A package that
// reports other events declares their kinds itself.
type EventKind string

// Events of a log.
const (
	EventRoll            EventKind = "roll"
	EventScan            EventKind = "scan"    // a segment was read in full
	EventRecover         EventKind = "recover" // something was repaired
	EventTruncate        EventKind = "truncate"
	EventDeleteSegment   EventKind = "delete-segment"
	EventRebuildIndex    EventKind = "rebuild-index"
	EventEpochsRebuilt   EventKind = "epochs-rebuilt" // the leader epoch cache was corrected
	EventLogStart        EventKind = "log-start"      // the log start offset rose
	EventCompact         EventKind = "compact"
	EventFutureTimestamp EventKind = "future-timestamp" // a producer's clock is ahead
	EventJournalDamaged  EventKind = "journal-damaged"  // a damaged journal may have had records of the log
)

// Events about a log, from its log directory or the cleaner.
const (
	EventCleanFailed EventKind = "clean-failed"
	EventLogFailed   EventKind = "log-failed"
	EventLogOnline   EventKind = "log-online"
	EventLogMissing  EventKind = "log-missing"
	EventLogShorter  EventKind = "log-shorter" // a log lacks its last records, which were committed or closed cleanly
	EventStray       EventKind = "stray"
	EventDeleteLog   EventKind = "delete-log"
)

// Events of a log directory. They have no Partition.
const (
	EventDirOffline EventKind = "dir-offline"
	EventDirOnline  EventKind = "dir-online"
	EventDiskFull   EventKind = "disk-full"
	EventDiskFreed  EventKind = "disk-freed"
)

// A StartMover says what raised the log start offset.
type StartMover int8

const (
	MovedByRetention StartMover = iota // the topic's configs
	MovedByRequest                     // Log.DeleteRecords
	MovedByLeader                      // the leader's log starts there, and only the leader knew why
)
