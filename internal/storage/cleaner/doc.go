// Package cleaner compacts logs, and applies their batch filters. A round of compaction maps each key of the dirty section to its
// last offset, then copies the segments without the superseded records.
//
//	I1  a retained record keeps its offset, order and content
//	I2  nothing at or above the last stable offset, or in the active segment, is cleaned
//	I3  a tombstone or marker stays until its delete horizon has passed and the log no longer holds it for a replica
//	I4  groups of segments are replaced in offset order, so a deleted key never returns after a crash
//	I5  memory is the offset map plus bounded buffers
//	I6  a log that cannot be cleaned is retried with backoff and delays no other log
//	I7  ApplyFilter changes only the segments that hold a filtered record, and keeps every batch in them
//	I8  a round begins only when the log's limits permit its gaps, and removes tombstones and markers only below them
//
// Compaction reaches a log only through the Log and Partition interfaces.
package cleaner

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Short names for types of lower layers.
type (
	Offset         = record.Offset
	TopicPartition = logfile.TopicPartition
)
