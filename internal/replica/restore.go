package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// A restore writes to the leaders of a closed topic, at the offsets that its batches have. Followers fetch them as they fetch a
// compacted log. The batches get the current leader epoch, so that no epoch of another cluster enters a log.

// Restoring reports whether the topic is closed to clients until a restore is complete.
func (p *Partition) Restoring() bool { return p.state.Load().restoring }

// closedForRestore computes Restoring from the newest image. A partition stores the result whenever its log gets that
// image's config.
func (p *Partition) closedForRestore() bool {
	img := p.m.image.Load()
	_, closed := img.Restoring(img.Topic(p.tp.Topic))
	return closed
}

// CheckOpen is CheckCurrentLeader, but also refuses while the topic is closed for a restore.
func (p *Partition) CheckOpen() error {
	if s := p.state.Load(); s.restoring {
		return p.notLeader(s)
	}
	return p.CheckCurrentLeader(-1)
}

// A Restored is a position that a restore has written. It counts once AwaitCommit has confirmed it.
type Restored struct {
	Epoch Epoch
	End   Offset
}

// restore runs write on the log of a closed topic that this broker leads. Nothing else changes the log meanwhile.
func (p *Partition) restore(write func(*storage.Log, Epoch) error) (Restored, error) {
	p.retry()
	p.restoring.Lock()
	defer p.restoring.Unlock()
	p.mu.RLock()
	defer p.mu.RUnlock()
	s := p.state.Load()
	if err := p.check(s, -1); err != nil {
		return Restored{}, err
	}
	if !s.restoring {
		return Restored{}, fmt.Errorf("%s is open to clients: %w", p.tp, kerr.PolicyViolation)
	}
	if s.isr != nil && int(s.isr.size.Load()) < s.requiredISR() {
		return Restored{}, &NotEnoughReplicasError{p.tp, int(s.isr.size.Load()), s.requiredISR()}
	}
	err := p.writeError(write(s.log, s.leaderEpoch))
	err = cmp.Or(err, p.syncAppends())
	end := s.log.EndOffset()
	if s.log.Err() == nil { // on a full disk, some of the batches may have been appended
		p.followers.wake()
		p.advance(s, end)
	}
	return Restored{s.leaderEpoch, end}, err
}

func (p *Partition) endsElsewhere(log *storage.Log, want Offset) error {
	return fmt.Errorf("%s ends at offset %d, not at %d: %w", p.tp, log.EndOffset(), want, kerr.OffsetNotAvailable)
}

// Restore appends batches to a log that ends at after, and sets their leader epoch in place. Without batches it returns the end.
func (p *Partition) Restore(after Offset, batches []byte) (Restored, error) {
	return p.restore(func(log *storage.Log, epoch Epoch) error {
		if len(batches) == 0 {
			return nil
		}
		if log.EndOffset() != after {
			return p.endsElsewhere(log, after)
		}
		for rest, next := batches, after; len(rest) > 0; {
			e, err := record.FirstEntry(rest)
			if err != nil || e.BaseOffset() < next || e.LastOffset() < e.BaseOffset() || e.LastOffset() > math.MaxInt64/2 {
				return fmt.Errorf("%s: a batch after offset %d is malformed or out of order: %w", p.tp, next, kerr.InvalidRecord)
			}
			if e.Magic() == 2 {
				e.Batch().SetLeaderEpoch(epoch)
			}
			rest, next = rest[len(e):], e.LastOffset()+1
		}
		_, err := log.AppendAsFollower(batches)
		if _, corrupt := err.(*storage.CorruptError); corrupt {
			return fmt.Errorf("%v: %w", err, kerr.InvalidRecord)
		}
		return err
	})
}

// Seal completes a restored log that has all batches below end: it aborts the transactions that are open, makes the log reach
// start, and fsyncs it. It can be repeated. Once that is committed, the caller deletes the records below start.
func (p *Partition) Seal(start, end Offset) (Restored, error) {
	return p.restore(func(log *storage.Log, epoch Epoch) error {
		if log.EndOffset() < end {
			return p.endsElsewhere(log, end)
		}
		var batches []byte
		next := log.EndOffset()
		add := func(b record.Batch) {
			b.SetBaseOffset(next)
			b.SetLeaderEpoch(epoch)
			batches, next = append(batches, b...), next+1
		}
		if next < start { // the start offset reaches the followers only with a batch that ends there
			next = start - 1
			add(record.AppendGap(nil, time.Now().UnixMilli()))
		}
		producers := log.Producers().All()
		slices.SortFunc(producers, func(a, b storage.ProducerInfo) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
		for _, s := range producers {
			if s.CurrentTxnStart >= 0 {
				add(record.AppendEndTxnMarker(nil, s.ProducerID, s.ProducerEpoch, false, max(s.CoordinatorEpoch, 0),
					time.Now().UnixMilli()))
			}
		}
		if _, err := log.AppendAsFollower(batches); err != nil {
			return err
		}
		p.permitted(p.state.Load(), storage.Limits{CompactedTo: log.EndOffset()}) // so that PermitGaps commits many partitions at once
		return log.Flush()
	})
}

// PermitGaps has the metadata say that the log may skip offsets below end, as a restored or salvaged one does.
func (p *Partition) PermitGaps(ctx context.Context, end Offset) error {
	permitted, err := p.Log().Permit(ctx, storage.Limits{CompactedTo: end})
	if permitted {
		return nil
	}
	return errors.Join(p.notLeader(p.state.Load()), err)
}
