package storage

import (
	"fmt"
	"time"
)

// An Event is a decision about somebody's data, with its cause.
type Event struct {
	Partition TopicPartition
	Kind      string // "roll", "scan" (all of a segment was read), "recover" (something was repaired), "truncate", "delete-segment", "rebuild-index", "log-start", "compact", "future-timestamp"; of the Manager "clean-failed", "log-failed", "log-online", "log-missing", "stray", "delete-log"; of a directory, without a Partition, "dir-offline", "dir-online", "disk-full", "disk-freed"
	Offset    Offset // where
	Cause     string // which rule, which value, such as "segment.bytes 1048576 would be exceeded"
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
