package storage

import (
	"fmt"
	"time"
)

// An Event is something that happened to a partition's data, with its cause.
type Event struct {
	Partition TopicPartition
	// Kind is one of these, or a kind that package scrub or logmove defines:
	//
	//	from a log        roll, scan (a segment was read in full), recover (something was repaired), truncate,
	//	                  delete-segment, rebuild-index, epochs-rebuilt, log-start, compact, future-timestamp,
	//	                  hold-overridden, erase
	//	about a log       clean-failed, log-failed, log-online, log-missing, stray, delete-log
	//	of a directory    dir-offline, dir-online, disk-full, disk-freed; these have no Partition
	Kind   string
	Offset Offset
	Cause  string // the setting and its value, such as "segment.bytes 1048576 would be exceeded"
}

// CauseDeleteRecords is the Cause of the "log-start" event of Log.DeleteRecords.
const CauseDeleteRecords = "records below it were deleted by request"

// FormatAge formats a duration for messages, such as "1h30m0s" or "2.5 days".
func FormatAge(ms int64) string {
	switch {
	case ms >= 1000*24*3600*1000:
		return fmt.Sprintf("%d days", ms/(24*3600*1000))
	case ms >= 48*3600*1000:
		return fmt.Sprintf("%.1f days", float64(ms)/(24*3600*1000))
	}
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}
