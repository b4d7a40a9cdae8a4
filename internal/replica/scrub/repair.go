package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Kinds of the events that a Scrubber reports.
const (
	EventCorrupt      storage.EventKind = "corrupt"
	EventRepaired     storage.EventKind = "repaired"
	EventRepairFailed storage.EventKind = "repair-failed"
)

const (
	retryPauseMax = time.Hour
	fetchBytes    = 1 << 20
)

type segment struct {
	partition *replica.Partition
	base      storage.Offset
}

// A repair is a corrupt segment with its first damage. Only runRepairs changes it.
type repair struct {
	segment
	damage CorruptRange
	due    time.Time
	pause  time.Duration       // 0 before the first failure
	tried  *metadata.Partition // a new leader or ISR ends the pause
}

func (s *Scrubber) report(r *repair, kind storage.EventKind, cause string) {
	s.o.Events(storage.Event{Partition: r.partition.TopicPartition(), Kind: kind, Offset: r.damage.From, Cause: cause})
}

func (s *Scrubber) schedule(p *replica.Partition, d CorruptRange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := (&repair{segment: segment{p, d.Segment}, damage: d}); s.damaged[r.segment] == nil {
		s.damaged[r.segment] = r
		s.found.Add(1)
		s.report(r, EventCorrupt, d.String())
	}
}

func (s *Scrubber) pending() []*repair {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.damaged))
}

func (s *Scrubber) runRepairs(ctx context.Context) {
	for peer.Sleep(ctx, tick, nil) {
		for _, r := range s.pending() {
			if r.partition.Gone() || s.attempt(ctx, r) {
				s.mu.Lock()
				delete(s.damaged, r.segment)
				s.mu.Unlock()
			}
		}
	}
}

// attempt tries each other in-sync replica, if the repair is due. It reports whether the damage is gone. keeps I1, I3
func (s *Scrubber) attempt(ctx context.Context, r *repair) bool {
	log, meta := r.partition.Log(), r.partition.Metadata()
	if log == nil || (meta == r.tried && time.Now().Before(r.due)) {
		return false
	}
	var failures []string
	for _, source := range meta.ISR {
		if source == s.o.NodeID {
			continue
		}
		outcome := "the damaged batches were deleted meanwhile"
		err := Repair(ctx, log, r.damage, func(ctx context.Context, from storage.Offset) ([]byte, error) {
			outcome = fmt.Sprintf("copied the damaged batches from broker %d", source)
			return s.fetch(ctx, source, r.partition, meta.LeaderEpoch, from, fetchBytes)
		})
		if err == nil {
			s.repaired.Add(1)
			s.report(r, EventRepaired, outcome)
			return true
		}
		failures = append(failures, fmt.Sprintf("broker %d: %v", source, err))
	}
	if r.pause == 0 && ctx.Err() == nil {
		s.report(r, EventRepairFailed, cmp.Or(strings.Join(failures, "; "), "no other replica is in sync")+"; the repair is retried")
	}
	r.pause = min(2*max(r.pause, tick), retryPauseMax)
	r.due, r.tried = time.Now().Add(r.pause), meta
	return false
}

func (s *Scrubber) fetch(
	ctx context.Context, source int32, p *replica.Partition, epoch storage.Epoch, from storage.Offset, maxBytes int32,
) ([]byte, error) {
	req := kmsg.NewPtrFetchRequest()
	part := kmsg.NewFetchRequestTopicPartition()
	tp := p.TopicPartition()
	req.ReplicaID, req.ReplicaState.ID = replica.DebuggingReplica, replica.DebuggingReplica
	part.Partition = tp.Partition
	part.CurrentLeaderEpoch = int32(epoch)
	part.FetchOffset = int64(from)
	part.PartitionMaxBytes = maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, TopicID: p.TopicID(), Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	raw, err := s.o.Brokers.Request(ctx, source, req)
	if err != nil {
		return nil, err
	}
	resp := raw.(*kmsg.FetchResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the fetch response lacks the partition"))
	}
	got := resp.Topics[0].Partitions[0]
	return got.RecordBatches, kerr.ErrorForCode(got.ErrorCode)
}
