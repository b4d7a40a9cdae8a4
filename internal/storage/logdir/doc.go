// Package logdir owns a node's log directories and the logs in them: locks, meta.properties, checkpoints, clean shutdown
// files, free space, and taking a failed directory offline and back online. Between calls:
//
//	M1  a directory has a clean shutdown file only while its logs are closed, fsynced and indexed
//	M2  a stored recovery point is never beyond what its log has fsynced, and never belongs to an earlier log of that name
//	M3  a log that cannot be opened keeps its files and checkpoint entries, and no other log replaces it
//	M4  only -delete directories, abandoned copies and temporary files are removed, and what RemoveLeftover is given;
//	    anything unknown is logged and kept
//	M5  an existing partition is not recreated while a directory that may hold it is offline or not configured
//	M6  a deferred log was closed cleanly, is untouched and keeps its checkpoint entries, until it is opened as a start would
//	M7  the journal keeps a partition's entries until its log was flushed, replayed or deleted, and is gone before the clean shutdown file
//	M8  a log starts where Owner.Expected says; only without that does its checkpoint count
package logdir

import (
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Short names for types of lower layers.
type (
	Offset         = record.Offset
	TopicPartition = logfile.TopicPartition
)
