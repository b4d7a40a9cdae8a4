package storage

import (
	"errors"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
)

// An OversizedBatch is a batch that Append refused for its size.
type OversizedBatch struct {
	At      int64 // ms
	Bytes   int
	Setting string // the topic config that refused it, or "" if the memory limit did
	Limit   int64
}

// LastOversized returns the last batch that was refused as too large since the log was opened, or nil.
func (l *Log) LastOversized() *OversizedBatch { return l.oversized.Load() }

func (l *Log) noteOversized(err error, b record.Batch, cfg *Config, now int64) {
	if invalid, ok := errors.AsType[*record.InvalidError](err); ok && invalid.ForMemory {
		l.oversized.Store(&OversizedBatch{now, len(b), "", memory.Limit()})
	} else if ok && invalid.Fault == record.FaultTooLarge {
		l.oversized.Store(&OversizedBatch{now, len(b), "max.message.bytes", int64(cfg.rules(now, l.name).MaxBytes)})
	} else if _, ok := errors.AsType[*RecordListTooLargeError](err); ok {
		l.oversized.Store(&OversizedBatch{now, len(b), "segment.bytes", int64(cfg.SegmentBytes)})
	}
}
