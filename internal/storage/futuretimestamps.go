package storage

import (
	"errors"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/record"
)

// A producer whose clock is ahead writes timestamps in the future. Beyond message.timestamp.after.max.ms the batch is
// rejected. Within that limit it is accepted, and keeps its segment and all later ones from expiring, so the log counts
// it and warns.
//
// Timestamps that the broker sets (message.timestamp.type=LogAppendTime) are never ahead.

const (
	// futureToleranceMs is the clock skew that is ignored.
	futureToleranceMs = 1000
	// futureWarningIntervalMs is the least time between two warnings of one log.
	futureWarningIntervalMs = 10 * 60 * 1000
)

// futureTimestamps counts the client batches whose timestamps were ahead of the node's clock.
type futureTimestamps struct {
	accepted, rejected atomic.Int64
	warnedAt           atomic.Int64 // ms
}

// noteFutureTimestamp counts an accepted batch, and warns. dated is the result of dateByAppend.
func (l *Log) noteFutureTimestamp(a AppendInfo, ahead int64, dated bool, cfg *Config, now int64) {
	n := l.futureTimestamps.accepted.Add(1)
	warnedAt := l.futureTimestamps.warnedAt.Load()
	recently := warnedAt != 0 && now-warnedAt < futureWarningIntervalMs
	if recently || !l.futureTimestamps.warnedAt.CompareAndSwap(warnedAt, now) {
		return
	}
	effect := "they keep their segment from expiring until then"
	if dated {
		effect = ExactKey + " counts their age from now"
	}
	l.event(EventFutureTimestamp, a.LastOffset, "a producer's clock is ahead: "+
		"records up to offset %d are dated up to %s after now (batches so far: %d); "+
		"%s. message.timestamp.after.max.ms=%d refuses what is further ahead",
		a.LastOffset, units.FormatAge(ahead), n, effect, cfg.TimestampAfterMaxMs)
}

// noteRejected counts a batch that was rejected for a timestamp too far ahead.
func (f *futureTimestamps) noteRejected(err error, b record.Batch, cfg *Config, now int64) {
	invalid, ok := errors.AsType[*record.InvalidError](err)
	if ok && invalid.Fault == record.FaultTimestamp && b.MaxTimestamp()-now > cfg.TimestampAfterMaxMs {
		f.rejected.Add(1)
	}
}

// FutureBatches returns how many client batches with a timestamp in the future were accepted and rejected since the log
// was opened.
func (l *Log) FutureBatches() (accepted, rejected int64) {
	return l.futureTimestamps.accepted.Load(), l.futureTimestamps.rejected.Load()
}
