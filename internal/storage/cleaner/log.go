package cleaner

import (
	"context"

	"github.com/quire-log/quire/internal/storage"
)

// Log is what compaction needs of a *storage.Log.
type Log interface {
	RequestScrub()
	Partition() TopicPartition
	Config() storage.Config
	Err() error
	Whole() bool
	Rewriting() bool
	StartOffset() Offset
	EndOffset() Offset
	LastStableOffset(highWatermark Offset) Offset
	LogSegments() []*storage.Segment
	RequestLimits(context.Context, storage.Limits) (bool, error)
	BeginCompaction(limit Offset) (*storage.Compaction, error)
}

// A Partition is a log together with what its log directory keeps for it.
type Partition interface {
	Log() Log
	// HighWatermark is 0 if it is unknown.
	HighWatermark() Offset
	// FirstDirtyOffset is the entry in cleaner-offset-checkpoint, or -1.
	FirstDirtyOffset() Offset
	SetCleanedTo(Offset) error
	// Removed reports whether the log was deleted or reopened.
	Removed() bool
	ApplyRetention(context.Context)
	// FailDir takes the log directory offline.
	FailDir(error)
}
