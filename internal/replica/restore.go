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

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// A restore writes to the leaders of a closed topic, and a mirror to those of a read-only one, at the offsets that the batches have.
// Followers fetch them as they fetch a compacted log. The batches get the current leader epoch, so that no epoch of another cluster
// enters a log.

// Restoring reports whether the topic is closed to clients until a restore is complete.
func (p *Partition) Restoring() bool { return p.state.Load().restoring }

// loadAccess sets who may use the partition, from the newest image. It is called whenever the log gets that image's config.
func (p *Partition) loadAccess(s *state) {
	img := p.m.image.Load()
	t := img.TopicByID(p.id)
	_, s.restoring = img.Restoring(t)
	s.mirror = img.Mirror(t).State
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
	Epoch      Epoch
	Start, End Offset
}

// restore runs write on the log of a closed or read-only topic that this broker leads. Nothing else changes the log meanwhile.
func (p *Partition) restore(mirror private.MirrorState, write func(*storage.Log, Epoch) error) (Restored, error) {
	p.retry()
	p.restoring.Lock()
	defer p.restoring.Unlock()
	p.mu.RLock()
	defer p.mu.RUnlock()
	s := p.state.Load()
	if err := p.check(s, -1); err != nil {
		return Restored{}, err
	}
	if s.mirror != mirror {
		return Restored{}, fmt.Errorf("%s is no longer in the state %q: %w", p.tp, mirror, kerr.FencedLeaderEpoch)
	}
	if !s.restoring && !s.mirror.ReadOnly() {
		return Restored{}, fmt.Errorf("%s is open to clients: %w", p.tp, kerr.PolicyViolation)
	}
	if s.isr != nil && int(s.isr.size.Load()) < s.requiredISR() {
		return Restored{}, &NotEnoughReplicasError{p.tp, int(s.isr.size.Load()), s.requiredISR()}
	}
	err := p.writeError(write(s.log, s.leaderEpoch))
	end := s.log.EndOffset()
	if s.log.Err() == nil { // on a full disk, some of the batches may have been appended
		p.followers.wake()
		p.advance(s, end)
	}
	return Restored{s.leaderEpoch, s.log.StartOffset(), end}, err
}

func (p *Partition) endsElsewhere(log *storage.Log, want Offset) error {
	return fmt.Errorf("%s ends at offset %d, not at %d: %w", p.tp, log.EndOffset(), want, kerr.OffsetNotAvailable)
}

// A RestoreWrite is batches for a log that ends at After.
type RestoreWrite struct {
	Mirror  private.MirrorState // the state that the topic must have
	After   Offset
	Start   Offset // the log is made to reach it, so that the caller can delete the records below it
	Batches []byte // they get their leader epoch in place
}

// GapsEnd returns the offset below which the write leaves offsets out, or 0 if it leaves out none.
func (w RestoreWrite) GapsEnd() (end Offset) {
	if w.Start > w.After {
		end = w.Start
	}
	for rest, next := w.Batches, w.After; ; {
		e, err := record.FirstEntry(rest)
		if err != nil {
			return end
		}
		if e.BaseOffset() > next {
			end = max(end, e.BaseOffset())
		}
		rest, next = rest[len(e):], e.LastOffset()+1
	}
}

// Restore carries out a write. One that is empty only returns the end. The caller must call SyncRestored, also after an error.
func (p *Partition) Restore(w RestoreWrite) (Restored, error) {
	return p.restore(w.Mirror, func(log *storage.Log, epoch Epoch) error {
		if len(w.Batches) == 0 && w.Start == 0 {
			return nil
		}
		if log.EndOffset() != w.After {
			return p.endsElsewhere(log, w.After)
		}
		skipTo := w.Start
		for rest, next := w.Batches, w.After; len(rest) > 0; {
			e, err := record.FirstEntry(rest)
			if err != nil || e.BaseOffset() < next || e.LastOffset() < e.BaseOffset() || e.LastOffset() > math.MaxInt64/2 {
				return fmt.Errorf("%s: a batch after offset %d is malformed or out of order: %w", p.tp, next, kerr.InvalidRecord)
			}
			if e.Magic() == 2 {
				e.Batch().SetLeaderEpoch(epoch)
			}
			skipTo = min(skipTo, e.BaseOffset())
			rest, next = rest[len(e):], e.LastOffset()+1
		}
		if skipTo > w.After {
			skipped := filler{epoch: epoch, next: w.After}
			skipped.abortTransactions(log, skipTo) // their markers may have been among the skipped offsets
			if len(w.Batches) == 0 {
				skipped.reach(skipTo)
			}
			w.Batches = append(skipped.batches, w.Batches...)
		}
		_, err := log.AppendAsFollower(w.Batches)
		if _, corrupt := err.(*storage.CorruptError); corrupt {
			return fmt.Errorf("%v: %w", err, kerr.InvalidRecord)
		}
		return err
	})
}

// SyncRestored makes the writes to a durable log durable. One fsync covers all logs of a directory.
func (p *Partition) SyncRestored() error { return p.syncAppends() }

// Seal completes a restored log that has all batches below w.After: it makes the log reach w.Start, aborts the transactions that are
// open, and fsyncs it. It can be repeated.
func (p *Partition) Seal(w RestoreWrite) (Restored, error) {
	return p.restore(w.Mirror, func(log *storage.Log, epoch Epoch) error {
		if log.EndOffset() < w.After {
			return p.endsElsewhere(log, w.After)
		}
		last := filler{epoch: epoch, next: log.EndOffset()}
		last.reach(w.Start)
		last.abortTransactions(log, math.MaxInt64)
		if _, err := log.AppendAsFollower(last.batches); err != nil {
			return err
		}
		return log.Flush()
	})
}

// A filler builds the batches that a restored log gets from this broker, and not from its source.
type filler struct {
	epoch   Epoch
	next    Offset
	batches []byte
}

func (f *filler) add(b record.Batch) {
	b.SetBaseOffset(f.next)
	b.SetLeaderEpoch(f.epoch)
	f.batches = append(f.batches, b...)
	f.next++
}

// reach adds an empty batch that ends at a log start offset, which the followers would not reach otherwise.
func (f *filler) reach(start Offset) {
	if f.next < start {
		f.next = start - 1
		f.add(record.AppendGap(nil, time.Now().UnixMilli()))
	}
}

// abortTransactions adds a marker for each open transaction, oldest first, while there are free offsets below limit.
func (f *filler) abortTransactions(log *storage.Log, limit Offset) {
	producers := log.Producers().All()
	slices.SortFunc(producers, func(a, b storage.ProducerInfo) int { return cmp.Compare(a.CurrentTxnStart, b.CurrentTxnStart) })
	for _, s := range producers {
		if s.CurrentTxnStart >= 0 && f.next < limit {
			f.add(record.AppendEndTxnMarker(nil, s.ProducerID, s.ProducerEpoch, false, max(s.CoordinatorEpoch, 0), time.Now().UnixMilli()))
		}
	}
}

// ProposeGaps precedes PermitGaps, so that one commit serves many partitions.
func (p *Partition) ProposeGaps(end Offset) error {
	s := p.state.Load()
	err := p.check(s, -1)
	if err == nil {
		p.proposeLimits(s, storage.Limits{CompactedTo: end})
	}
	return err
}

// PermitGaps has the metadata say that the log may skip offsets below end, as a restored or salvaged one does.
func (p *Partition) PermitGaps(ctx context.Context, end Offset) error {
	permitted, err := p.Log().RequestLimits(ctx, storage.Limits{CompactedTo: end})
	if permitted {
		return nil
	}
	return errors.Join(p.notLeader(p.state.Load()), err)
}
