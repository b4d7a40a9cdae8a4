package scrub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// EventDiverged is the kind of the event that reports replicas with different committed records.
const EventDiverged storage.EventKind = "diverged"

// recomparePause separates two comparisons of a partition that has diverged, or whose leader did not answer.
const recomparePause = 30 * time.Second

// runComparisons compares each replica with its leader once it follows in the ISR. Replication checks only the
// epoch at the end of a log, so it would never notice a difference further back. keeps I5
func (s *Scrubber) runComparisons(ctx context.Context) {
	var due map[*replica.Partition]time.Time // when to compare again; the zero time if the replica agrees
	var agreedIn *metadata.Image             // the image under which no comparison was left to do
	for timing.Sleep(ctx, tick) {
		img := s.o.Image()
		if img == agreedIn {
			continue
		}
		agreedIn = img
		next := make(map[*replica.Partition]time.Time, len(due))
		for _, p := range s.o.Replicas.Partitions() {
			at, tried := due[p]
			retryDue := tried && !at.IsZero() && time.Now().After(at)
			if (!tried || retryDue) && s.followsInSync(p) && p.CheckReplica(-1) == nil && s.o.BytesPerSecond() > 0 {
				at, tried = time.Now().Add(recomparePause), true
				if s.compare(ctx, p) {
					at = time.Time{}
				}
			}
			if tried {
				next[p] = at
			}
			if !at.IsZero() || (!tried && s.followsInSync(p)) {
				agreedIn = nil
			}
		}
		due = next
	}
}

func (s *Scrubber) followsInSync(p *replica.Partition) bool {
	meta := p.Metadata()
	return meta.Leader >= 0 && meta.Leader != s.o.NodeID && slices.Contains(meta.ISR, s.o.NodeID)
}

// compare reports whether the replica is known to agree with its leader.
func (s *Scrubber) compare(ctx context.Context, p *replica.Partition) bool {
	offset, difference, err := s.findDifference(ctx, p)
	if err != nil {
		s.o.Log.Debug("cannot compare a replica with its leader", "partition", p.TopicPartition().String(), "error", err)
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if difference == "" {
		delete(s.diverged, p)
		return true
	}
	if s.diverged[p] == "" {
		s.o.Events(storage.Event{
			Partition: p.TopicPartition(), Kind: EventDiverged, Offset: offset,
			Cause: "the replicas have diverged: " + difference,
		})
	}
	s.diverged[p] = difference
	return false
}

// findDifference looks at the leader's batches at the first and last committed offset of each local epoch.
// Epochs never fall within a log, so if those agree, the offsets between them do.
func (s *Scrubber) findDifference(ctx context.Context, p *replica.Partition) (storage.Offset, string, error) {
	log := p.Log()
	meta := p.Metadata()
	committed := p.HighWatermark()
	if err := log.CheckEpochs(); err != nil {
		return 0, "", err
	}
	epochs := log.Epochs()
	for i, e := range epochs {
		first, end := max(e.StartOffset, log.LocalStartOffset()), committed
		if i+1 < len(epochs) {
			end = min(end, epochs[i+1].StartOffset)
		}
		if first >= end {
			continue
		}
		for _, offset := range []storage.Offset{first, end - 1} {
			data, err := s.fetch(ctx, meta.Leader, p, meta.LeaderEpoch, offset, 1)
			if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
				return 0, "", err
			}
			if err := s.limiter.Wait(ctx, len(data)); err != nil {
				return 0, "", err
			}
			theirs, err := record.FirstEntry(data)
			if err != nil || theirs.LeaderEpoch() < 0 || theirs.LeaderEpoch() == e.Epoch || theirs.BaseOffset() >= end {
				continue // a leader that has deleted or compacted these offsets says nothing about them
			}
			at := max(theirs.BaseOffset(), first)
			ours, err := log.Read(at, storage.ReadOptions{MaxBytes: 1, Limit: end, MinOneBatch: true})
			overlap := ours.Size > 0 && ours.First <= theirs.LastOffset()
			ours.Release()
			if err != nil {
				return 0, "", err
			}
			if overlap {
				return at, fmt.Sprintf("at offset %d broker %d has records of leader epoch %d, and broker %d of epoch %d",
					at, s.o.NodeID, e.Epoch, meta.Leader, theirs.LeaderEpoch()), nil
			}
		}
	}
	return 0, "", nil
}

// describeDiverged lists the replicas that differ from their leader.
func (s *Scrubber) describeDiverged() (all []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, difference := range s.diverged {
		if p.Gone() {
			delete(s.diverged, p)
		} else {
			all = append(all, fmt.Sprintf("%s (%s)", p.TopicPartition(), difference))
		}
	}
	slices.Sort(all)
	return all
}
