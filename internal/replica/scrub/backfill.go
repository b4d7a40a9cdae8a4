package scrub

import (
	"cmp"
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// backfillPauseMax is long, because a backfill that fails for lack of space may have copied much before.
const backfillPauseMax = 10 * time.Minute

// A backfillRetry is the state of a partition whose backfill has failed.
type backfillRetry struct {
	due     time.Time
	backoff timing.Backoff
}

// runBackfills copies back, one log at a time, what followers had deleted locally before their topics left remote storage.
func (s *Scrubber) runBackfills(ctx context.Context) {
	var retries map[*replica.Partition]*backfillRetry
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.o.Replicas.BackfillDue():
		}
		pending := map[*replica.Partition]*backfillRetry{}
		for _, p := range s.o.Replicas.Partitions() {
			if log := p.Log(); log == nil || !log.LeftRemote() {
				continue
			}
			retry := cmp.Or(retries[p], &backfillRetry{backoff: timing.Backoff{Max: backfillPauseMax}})
			if time.Now().Before(retry.due) || !s.backfill(ctx, p, retry) {
				pending[p] = retry
			}
		}
		retries = pending
	}
}

func (s *Scrubber) backfill(ctx context.Context, p *replica.Partition, retry *backfillRetry) (done bool) {
	meta := p.Metadata()
	if meta.Leader < 0 || meta.Leader == s.o.NodeID {
		return false
	}
	leader := batchReader{fetch: s.brokerSource(p, meta, meta.Leader).Fetch}
	err := storage.Backfill(ctx, p.Log(), leader.at)
	if err == nil {
		return true
	}
	pause := retry.backoff.Next()
	retry.due = time.Now().Add(pause)
	if pause >= askPause && ctx.Err() == nil { // the first attempts fail until the leader has raised the start to its own first segment
		s.o.Log.Warn("cannot copy back the oldest records of a topic that has left remote storage; they are deleted if this replica leads",
			"partition", p.TopicPartition().String(), "error", err)
	}
	return false
}
