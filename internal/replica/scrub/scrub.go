package scrub

import (
	"context"
	"fmt"
	"log/slog"
	"math"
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
	"github.com/quire-log/quire/internal/storage/logdir"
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
	Logs     *logdir.Manager // stores the position of a pass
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
	// unasked has the partitions for which checkFirstBatches got too few answers, until askAgain takes them.
	unasked map[*replica.Partition]bool
}

// New returns a Scrubber that does not run yet.
func New(o Options) *Scrubber {
	return &Scrubber{
		o: o, limiter: ratelimit.New(o.BytesPerSecond),
		diverged: map[*replica.Partition]string{}, unasked: map[*replica.Partition]bool{},
	}
}

// Run scans until ctx ends. RunRepairs repairs what it finds.
func (s *Scrubber) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { s.runPasses(ctx) })
	loops.Go(func() { s.runSuspects(ctx) })
	loops.Go(func() { s.runComparisons(ctx) })
	loops.Go(func() { s.askAgain(ctx) })
	loops.Go(func() { s.runBackfills(ctx) })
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
				s.scan(ctx, p, 0, math.MaxInt64, func(storage.Offset) {})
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

func (s *Scrubber) markDamaged(p *replica.Partition, log *storage.Log, segment *storage.Segment, cause error) {
	if err := log.MarkDamaged(segment, cause); err != nil && !p.Gone() {
		s.o.Log.Warn("cannot record the damage of a segment", "partition", p.TopicPartition().String(), "error", err)
	}
}

// Rate is the limit in effect, in bytes per second.
func (s *Scrubber) Rate() int64 { return s.o.BytesPerSecond() }
