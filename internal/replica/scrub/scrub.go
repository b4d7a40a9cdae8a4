package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// tick is the delay of the first pass, and how often suspects and repairs are looked at.
	tick = 2 * time.Second
	// rescanPause separates two scans of a suspect partition.
	rescanPause = time.Minute
)

// Options of a Scrubber.
type Options struct {
	NodeID   int32
	Replicas *replica.Manager
	Image    func() *metadata.Image // the one that the partitions follow
	Brokers  *peer.Brokers
	// CleanedTo returns the offset below which compaction may have left gaps in a log, whatever its cleanup.policy is now.
	CleanedTo func(storage.TopicPartition) storage.Offset
	// BytesPerSecond limits the scans. At 0 they pause.
	BytesPerSecond func() int64
	// Interval is the pause between two passes.
	Interval time.Duration
	Events   func(storage.Event)
	Log      *slog.Logger
}

// Stats count since the start. Found and Repaired count segments.
type Stats struct {
	Bytes, Passes, Found, Repaired int64
	// Unrepaired describes the segments that are corrupt now.
	Unrepaired []string
	// Diverged describes the replicas whose committed records differ from their leader's.
	Diverged []string
}

// A Scrubber belongs to one broker.
type Scrubber struct {
	o                              Options
	limiter                        *ratelimit.Limiter
	bytes, passes, found, repaired atomic.Int64

	mu       lock.Mutex // guards the maps
	damaged  map[*storage.Segment]*repair
	diverged map[*replica.Partition]string
}

// New returns a Scrubber that does not run yet.
func New(o Options) *Scrubber {
	return &Scrubber{
		o: o, limiter: ratelimit.New(o.BytesPerSecond),
		diverged: map[*replica.Partition]string{},
	}
}

// Run scans until ctx ends. RunRepairs repairs what it finds.
func (s *Scrubber) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { s.runPasses(ctx) })
	loops.Go(func() { s.runSuspects(ctx) })
	loops.Go(func() { s.runComparisons(ctx) })
	loops.Wait()
}

// Stats may be called at any time.
func (s *Scrubber) Stats() Stats {
	stats := Stats{Bytes: s.bytes.Load(), Passes: s.passes.Load(), Found: s.found.Load(), Repaired: s.repaired.Load()}
	for _, r := range s.pending() {
		stats.Unrepaired = append(stats.Unrepaired, fmt.Sprintf("%s: %s", r.partition.TopicPartition(), r.segment.FileName()))
	}
	slices.Sort(stats.Unrepaired)
	stats.Diverged = s.describeDiverged()
	return stats
}

func (s *Scrubber) runPasses(ctx context.Context) {
	for ended := (time.Time{}); timing.Sleep(ctx, tick); {
		if s.o.BytesPerSecond() == 0 || (!ended.IsZero() && time.Since(ended) < s.o.Interval) {
			continue
		}
		for _, p := range s.o.Replicas.Partitions() {
			if len(p.Metadata().Replicas) > 1 { // keeps I4
				s.scan(ctx, p)
			}
		}
		ended = time.Now()
		s.passes.Add(1)
	}
}

// A suspicion is the state that runSuspects keeps for a partition between ticks.
type suspicion struct {
	scanned time.Time
	behind  storage.Offset // where its slowest follower was at the last tick; -1: none is behind
	stalled int            // ticks for which it has stayed there
}

// stallTicks is how long a follower may fetch without progress before the leader's log is suspect.
// A leader sends batches without reading them, so it is the follower that rejects a bad checksum.
const stallTicks = 3

func (s *Scrubber) runSuspects(ctx context.Context) {
	var known map[*replica.Partition]suspicion
	for timing.Sleep(ctx, tick) {
		next := map[*replica.Partition]suspicion{}
		paused, now := s.o.BytesPerSecond() == 0, time.Now()
		for _, p := range s.o.Replicas.Partitions() {
			log := p.Log()
			if log == nil || paused {
				continue
			}
			k := known[p]
			if behind := slowestFollower(p, log.EndOffset()); behind < 0 || behind != k.behind {
				k.behind, k.stalled = behind, 0
			} else {
				k.stalled++
				if k.stalled == stallTicks {
					log.RequestScrub()
				}
			}
			if now.Sub(k.scanned) >= rescanPause && log.TakeScrubRequest() {
				s.scan(ctx, p)
				k.scanned = time.Now()
			}
			if k.behind >= 0 || now.Sub(k.scanned) < rescanPause {
				next[p] = k
			}
		}
		known = next
	}
}

// slowestFollower returns the lowest offset below end at which an unthrottled follower fetches, or -1.
func slowestFollower(p *replica.Partition, end storage.Offset) storage.Offset {
	lowest := storage.Offset(-1)
	if meta := p.Metadata(); p.HighWatermark() == end && len(meta.ISR) == len(meta.Replicas) {
		return lowest
	}
	for _, f := range p.Followers() {
		if f.LogEnd >= 0 && f.LogEnd < end && time.Since(f.LastFetch) < 2*tick && !p.Throttled(f.ID) {
			lowest, end = f.LogEnd, f.LogEnd
		}
	}
	return lowest
}

func (s *Scrubber) scan(ctx context.Context, p *replica.Partition) {
	log := p.Log()
	if log == nil || ctx.Err() != nil {
		return
	}
	if log.CheckFiles() != nil { // the log has failed, or its disk is full
		return
	}
	damage, gaps, err := verifyLog(ctx, log, func(n int) error {
		s.bytes.Add(int64(n))
		return s.limiter.Wait(ctx, n)
	})
	if err != nil && ctx.Err() == nil && !p.Gone() {
		s.o.Log.Warn("the scrub of a partition failed and is retried", "partition", p.TopicPartition().String(), "error", err)
		log.RequestScrub()
	}
	for _, gap := range gaps {
		if gap.From >= s.o.CleanedTo(p.TopicPartition()) && s.isHole(ctx, p, gap) {
			damage = append(damage, gap)
		}
	}
	for _, d := range damage {
		s.markDamaged(p, log, d.segment, errors.New(d.describe()))
	}
	inSync := slices.DeleteFunc(s.sources(p, p.Metadata()), func(source Source) bool { return !source.InSync })
	for _, segment := range log.LogSegments() {
		if isForeign(ctx, log, segment, inSync, 2) {
			s.markDamaged(p, log, segment, errForeign)
		}
	}
}

func (s *Scrubber) markDamaged(p *replica.Partition, log *storage.Log, segment *storage.Segment, cause error) {
	if err := log.MarkDamaged(segment, cause); err != nil && !p.Gone() {
		s.o.Log.Warn("cannot record the damage of a segment", "partition", p.TopicPartition().String(), "error", err)
	}
}

// isHole reports whether a replica in the ISR has records in a gap of p's log, and no other copy has that gap too. A follower copies
// the gaps of its leader's compaction, of which its own cleaner knows nothing.
func (s *Scrubber) isHole(ctx context.Context, p *replica.Partition, gap CorruptRange) (hole bool) {
	log := p.Log()
	from := max(gap.From, log.StartOffset())
	for _, source := range s.sources(p, p.Metadata()) {
		e, err := (&batchReader{fetch: source.Fetch}).at(ctx, from)
		switch {
		case err != nil:
		case e.BaseOffset() >= gap.To:
			return false
		case source.InSync && e.BaseOffset() >= gap.From && e.LastOffset() < gap.To && log.CheckEpochOf(e) == nil:
			hole = true
		}
	}
	return hole
}

// Rate is the limit in effect, in bytes per second.
func (s *Scrubber) Rate() int64 { return s.o.BytesPerSecond() }
