package coordinator

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// shards runs the state machines of one coordinator's topic: one for each partition that this node leads, from the load of
// its log until leadership ends.
type shards[M machine] struct {
	topic string
	node  int32
	make  func(*shard[M]) M
	find  func(partition int32) *replica.Partition
	// codec compresses batches. sequence is their base sequence: Kafka's group coordinator writes 0, its transaction
	// coordinator -1.
	codec         record.Codec
	sequence      int32
	loadBuffer    int           // bytes read at once
	commitTimeout time.Duration // how long a response waits for the high watermark
	log           *slog.Logger

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup // the goroutines that load, serve timers and process queued events
	loads  chan struct{}  // a semaphore that limits concurrent loads

	began time.Time     // see elapsed
	wake  atomic.Int64  // when serveTimers next wakes up, as elapsed
	kick  chan struct{} // wakes serveTimers; has capacity 1

	// mu guards the fields below, and serializes calls of apply. A shard's own lock is taken under it.
	mu      lock.Mutex
	changes []*metadata.Delta // not yet handed to machines
	closed  bool
	id      kmeta.UUID // the id of the topic that the shards belong to

	led atomic.Pointer[[]*shard[M]] // by partition; nil: not led, or no topic. Replaced as a whole under mu
}

// loadsAtOnce bounds how many logs are loaded concurrently. Each load reads from the disk and keeps a CPU busy with replay.
const loadsAtOnce = 4

const never = math.MaxInt64

// elapsed is a time in nanoseconds since run. Unlike Unix time it follows the monotonic clock, so a step of
// the wall clock moves no deadline.
func (c *shards[M]) elapsed(t time.Time) int64 { return int64(max(t.Sub(c.began), 0)) }

// run applies the first image and starts the timer goroutine.
func (c *shards[M]) run(begin *metadata.Image) {
	c.led.Store(&[]*shard[M]{})
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.loads, c.kick = make(chan struct{}, loadsAtOnce), make(chan struct{}, 1)
	c.began = time.Now()
	c.wake.Store(never)
	c.apply(begin, nil)
	c.work.Go(c.serveTimers)
}

// apply starts and closes shards as an image says. d is the change, or nil for the first image. The replicas have already
// applied the image. apply does not block.
func (c *shards[M]) apply(img *metadata.Image, d *metadata.Delta) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	var was []*shard[M]
	if l := c.led.Load(); l != nil {
		was = *l
	}
	t := img.Topic(c.topic)
	var now []*shard[M]
	changed := t == nil && len(was) > 0
	if t != nil {
		now = make([]*shard[M], len(t.Partitions))
		changed = changed || len(now) != len(was)
		for i, meta := range t.Partitions {
			var before *shard[M]
			if i < len(was) {
				before = was[i]
			}
			if before != nil && c.id == t.ID && meta.Leader == c.node && before.epoch == meta.LeaderEpoch {
				now[i] = before
				continue
			}
			if meta.Leader == c.node {
				now[i] = newShard(c, int32(i), meta.LeaderEpoch)
			}
			changed = changed || before != now[i]
		}
		c.id = t.ID
	}
	if changed {
		c.led.Store(&now)
		for i, s := range was {
			if s != nil && (i >= len(now) || now[i] != s) {
				s.close()
				if i >= len(now) || now[i] == nil {
					c.work.Go(s.end)
				}
			}
		}
		for i, s := range now {
			if s == nil || (i < len(was) && was[i] == s) {
				continue
			}
			var before *shard[M]
			if i < len(was) {
				before = was[i]
			}
			c.work.Go(func() { s.load(before) })
		}
	}
	if d != nil && len(now) > 0 {
		c.changes = append(c.changes, d)
		c.wakeTimers()
	}
}

// shard returns the shard of a partition, or the error for a client that cannot be served here.
func (c *shards[M]) shard(partition int32) (*shard[M], *kerr.Error) {
	l := c.led.Load()
	if l == nil { // closed
		return nil, kerr.CoordinatorNotAvailable
	}
	if partition < 0 || int(partition) >= len(*l) || (*l)[partition] == nil {
		return nil, kerr.NotCoordinator
	}
	if p := c.find(partition); p != nil && p.Replaced() { // the shard may be waiting for a hung disk
		return nil, kerr.NotCoordinator
	}
	return (*l)[partition], nil
}

// all returns the shards of all partitions that this node leads.
func (c *shards[M]) all() []*shard[M] {
	var all []*shard[M]
	if l := c.led.Load(); l != nil {
		for _, s := range *l {
			if s != nil {
				all = append(all, s)
			}
		}
	}
	return all
}

// wakeTimers makes serveTimers check for new deadlines and metadata changes.
func (c *shards[M]) wakeTimers() {
	select {
	case c.kick <- struct{}{}:
	default:
	}
}

// serveTimers passes metadata changes to the state machines and ticks those that are due, until close.
func (c *shards[M]) serveTimers() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		// The order matters: a shard that moves its deadline to an earlier time after the loop below has read it finds a later
		// time in c.wake, and calls wakeTimers.
		c.wake.Store(never)
		next := int64(never)
		for _, s := range c.all() {
			next = min(next, s.due.Load())
		}
		c.wake.Store(next)
		wait := time.Duration(math.MaxInt64)
		if next != never {
			wait = time.Duration(next - c.elapsed(time.Now()))
		}
		timer.Reset(wait)
		select {
		case <-c.ctx.Done():
			return
		case <-c.kick:
		case <-timer.C:
		}
		c.mu.Lock()
		changes := c.changes
		c.changes = nil
		c.mu.Unlock()
		for _, s := range c.all() {
			for _, d := range changes {
				s.enqueue(&event[M]{decide: func(m M, now time.Time) effect { m.onImage(now, d); return effect{} }})
			}
			// A busy shard only queues the tick, and sets its next time when it gets to it. Until then it is not due again.
			if due := s.due.Load(); due <= c.elapsed(time.Now()) && s.due.CompareAndSwap(due, never) {
				s.enqueue(&event[M]{ticks: true})
			}
		}
	}
}

// appendMarker appends a transaction marker to a partition and replays it in the state machine. The error wraps a
// *kerr.Error, or a *storage.SequenceError from the log.
func (c *shards[M]) appendMarker(partition int32, p coordProducer, commit bool, batch record.Batch, o storage.AppendOptions) error {
	s, code := c.shard(partition)
	if code != nil {
		return code
	}
	done := make(chan error, 1)
	s.enqueue(&event[M]{marker: &markerEvent{p, commit, batch, o, done}, refuse: func(err error) { done <- err }})
	return <-done
}

// close stops all shards and answers waiting requests with NOT_COORDINATOR. No goroutine runs when it returns.
func (c *shards[M]) close() {
	c.mu.Lock()
	if c.closed || c.cancel == nil {
		c.closed = true
		c.mu.Unlock()
		return
	}
	c.closed = true
	all := c.all()
	c.led.Store(nil)
	c.mu.Unlock()
	c.cancel()
	for _, s := range all {
		s.close()
		s.end()
	}
	c.work.Wait()
}
