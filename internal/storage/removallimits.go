package storage

import (
	"context"
	"errors"
	"math"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Limits say what a log may remove.
type Limits = private.LogLimits

// A LimitKeeper decides what logs may remove (I35). A log without one decides by itself.
type LimitKeeper interface {
	// Committed returns the limits that the metadata has for a log, if any.
	Committed(*Log) (_ Limits, known bool)
	// Permitted returns what a log may remove now. The log may be locked.
	Permitted(*Log) Limits
	// Propose has the next CommitLimits ask for want, unless that is permitted already. The log may be locked.
	Propose(l *Log, want Limits)
	// CommitLimits returns once the proposals of all logs so far are applied or refused. Its wait is bounded.
	CommitLimits(context.Context) error
}

func (l *Log) permitted() Limits {
	if l.limits == nil {
		return private.Unlimited
	}
	return l.limits.Permitted(l)
}

// RequestLimits proposes want, waits for the decision, and reports whether the log may remove that much. The log must not be locked.
func (l *Log) RequestLimits(ctx context.Context, want Limits) (bool, error) {
	if l.permitted().Permits(want) {
		return true, nil
	}
	l.limits.Propose(l, want)
	err := l.limits.CommitLimits(ctx)
	return l.permitted().Permits(want), err
}

// CommitLimits is LimitKeeper.CommitLimits. The log must not be locked.
func (l *Log) CommitLimits(ctx context.Context) error {
	if l.limits == nil {
		return nil
	}
	return l.limits.CommitLimits(ctx)
}

// Limits returns the committed limits. If there are none, any gap may be one of compaction.
func (l *Log) Limits() Limits {
	if l.limits != nil {
		if limits, known := l.limits.Committed(l); known {
			return limits
		}
	}
	return Limits{CompactedTo: math.MaxInt64}
}

// A FoundStart is the log start offset that the files of a log without limits showed when it was opened.
type FoundStart struct {
	Offset Offset
	// Earliest is lower if the leader epochs began earlier, as they do when the first segments are lost.
	Earliest Offset
}

// FoundStart returns nil if the log was opened with limits.
func (l *Log) FoundStart() *FoundStart { return l.foundStart }

func (op *loader) noteFoundStart(checkpointed Offset) {
	found := FoundStart{Offset: op.StartOffset(), Earliest: op.StartOffset()}
	if len(op.storedEpochs) > 0 && !op.Tiered() {
		found.Earliest = min(found.Offset, op.storedEpochs[0].StartOffset)
	}
	if !op.clean { // DeleteRecords writes the checkpoint before the epochs
		found.Earliest = max(found.Earliest, checkpointed)
	}
	op.foundStart = &found
}

// ExtendTo makes an open log start at an earlier offset, as opening it with that start would. What it has deleted since is damage.
func (l *Log) ExtendTo(start Offset) error {
	return l.WithLock(func(h Locked) error {
		if start > l.StartOffset() {
			return nil
		}
		if first := l.FirstBaseOffset(); start < first && !l.Tiered() {
			v := logfile.MissingBeginning(start, first)
			s := newSegment(&l.shared, v.Base, v.Size)
			if err := fillWithZeros(l.dir, s.FileName(), v.Size); err != nil {
				return l.fail(err)
			}
			s.listed.Store(true)
			l.noteDamage(s, v.Health, v.Fault)
			l.segments.Store(append([]*Segment{s}, h.Segments...))
		}
		l.event(EventRecover, start, "the log started at offset %d, and its partition starts at %d", l.LocalStartOffset(), start)
		before := Offset(l.start.Swap(int64(start)))
		l.rewrites.Add(1) // keeps I27
		defer l.notifyChange()
		return errors.Join(l.diskError(l.correctEpochs(before)), l.saveCatalog())
	})
}
