package storage

// An Event is something that happened to a partition's data, with its cause.
type Event struct {
	Partition TopicPartition
	// Kind is one of these, or a kind that package replica, scrub or logmove defines:
	//
	//	from a log        roll, scan (a segment was read in full), recover (something was repaired), truncate,
	//	                  delete-segment, rebuild-index, epochs-rebuilt, log-start, compact, future-timestamp,
	//	                  hold-overridden, erase
	//	about a log       clean-failed, log-failed, log-online, log-missing, log-shorter, journal-damaged, stray, delete-log
	//	of a directory    dir-offline, dir-online, disk-full, disk-freed; these have no Partition
	Kind   string
	Offset Offset
	Cause  string // the setting and its value, such as "segment.bytes 1048576 would be exceeded"
}

// The causes of the "log-start" events of Log.DeleteRecords and Log.FollowStart.
const (
	CauseDeleteRecords = "records below it were deleted by request"
	CauseLeaderStart   = "the leader's log starts there"
)
