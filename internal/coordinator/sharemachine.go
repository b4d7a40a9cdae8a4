package coordinator

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

// A shareMachine adapts a share.Shard to the machine interface, and has the timers that keep its log short.
type shareMachine struct {
	*share.Shard
	shard *shard[*shareMachine]

	sweepInterval, pruneInterval time.Duration
	sweepAt, pruneAt             time.Time
}

func (m *shareMachine) replay(e *coordEntry) error {
	return m.Replay(e.offset, share.Record{Key: e.key, Value: e.value})
}

func (*shareMachine) replayMarker(int64, int16, bool) {} // this log has no transactions
func (*shareMachine) unload()                         {} // no request waits in the machine

func (m *shareMachine) loaded(now time.Time) {
	m.sweepAt, m.pruneAt = now.Add(m.sweepInterval), now.Add(m.pruneInterval)
}

func (m *shareMachine) onImage(now time.Time, d *metadata.Delta) {
	if len(d.Deleted) > 0 {
		m.sweepAt = now
	}
}

func (m *shareMachine) nextTimer() (time.Time, bool) {
	if m.sweepAt.Before(m.pruneAt) {
		return m.sweepAt, true
	}
	return m.pruneAt, true
}

func (m *shareMachine) tick(now time.Time) effect {
	if !m.sweepAt.After(now) {
		m.sweepAt = now.Add(m.sweepInterval)
		return shareEffect(m.Sweep(now, m.sweepInterval), nil)
	}
	m.pruneAt = now.Add(m.pruneInterval)
	return effect{then: func(err error) {
		s := m.shard
		first := replica.Offset(m.FirstNeeded())
		end := s.position()
		log := s.replica.Log()
		if err != nil || log == nil || first <= log.StartOffset() {
			return
		}
		s.owner.work.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, s.owner.commitTimeout)
			defer cancel()
			if err := prune(ctx, first, end); err != nil && s.ctx.Err() == nil {
				s.owner.log.Warn("failed to prune share state", "partition", s.name(), "error", err)
			}
		})
	}}
}

// prune deletes the records below first, once the snapshots that replace them, which lie below end, are committed and fsynced.
func prune(ctx context.Context, first replica.Offset, end position) error {
	if err := end.await(ctx); err != nil {
		return err
	}
	if err := syncLog(end.partition); err != nil {
		return err
	}
	_, err := end.partition.DeleteRecords(ctx, first)
	return err
}

func shareEffect(records []share.Record, then func(error)) effect {
	e := effect{then: then}
	for _, r := range records {
		e.records = append(e.records, coordRecord{r.Key, r.Value})
	}
	return e
}
