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
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// shards run the machines of one coordinator's topic: one for each partition that this node leads, from the load of its log until
// the leadership ends.
type shards[M machine] struct {
	topic string
	node  int32
	make  func(*shard[M]) M
	find  func(partition int32) *replica.Partition
	// codec compresses batches. sequence is their base sequence: Kafka's coordinators of groups write 0, that of transactions -1.
	codec         record.Codec
	sequence      int32
	loadBuffer    int           // bytes read at once
	commitTimeout time.Duration // how long a response waits for the high watermark
	log           *slog.Logger

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup // loads, timers, and who carries events out for others
	loads  chan struct{}  // as many loads run at once as it has room

	began time.Time     // see elapsed
	wake  atomic.Int64  // when the timers' goroutine gets up, as elapsed
	kick  chan struct{} // of capacity 1

	// mu guards the fields below. It is held by applies, one at a time; a shard's own lock is taken under it.
	mu      lock.Mutex
	changes []*metadata.Delta // not yet handed to machines
	closed  bool
	id      metadata.UUID // of the topic that the shards are of

	led atomic.Pointer[[]*shard[M]] // by partition; nil: not led, or no topic. Replaced as a whole under mu
}

// loadsAtOnce bounds how many logs are read side by side: they wait for the disk, and replay keeps a processor busy.
const loadsAtOnce = 4

const never = math.MaxInt64

// elapsed is a time in nanoseconds since run. Unlike Unix time it follows the monotonic clock, so a step of the wall clock moves no deadline.
func (c *shards[M]) elapsed(t time.Time) int64 { return int64(max(t.Sub(c.began), 0)) }

// run makes the shards follow images from now on: begin is the first.
func (c *shards[M]) run(begin *metadata.Image) {
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.loads, c.kick = make(chan struct{}, loadsAtOnce), make(chan struct{}, 1)
	c.began = time.Now()
	c.wake.Store(never)
	c.apply(begin, nil)
	c.work.Go(c.serveTimers)
}

// apply follows an image: d is what changed, nil for the first. Logs are made and led by then. It waits for nothing.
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
		for i, said := range t.Partitions {
			var before *shard[M]
			if i < len(was) {
				before = was[i]
			}
			if before != nil && c.id == t.ID && said.Leader == c.node && before.epoch == said.LeaderEpoch {
				now[i] = before
				continue
			}
			if said.Leader == c.node {
				now[i] = newShard(c, int32(i), said.LeaderEpoch)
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
			if s == nil || i < len(was) && was[i] == s {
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

// shard finds the shard of a partition, or says why a client cannot be served here.
func (c *shards[M]) shard(partition int32) (*shard[M], *kerr.Error) {
	l := c.led.Load()
	if l == nil || len(*l) == 0 {
		return nil, kerr.CoordinatorNotAvailable
	}
	if partition < 0 || int(partition) >= len(*l) || (*l)[partition] == nil {
		return nil, kerr.NotCoordinator
	}
	return (*l)[partition], nil
}

// all are the shards that there are.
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

// wakeTimers lets the timers' goroutine look again.
func (c *shards[M]) wakeTimers() {
	select {
	case c.kick <- struct{}{}:
	default:
	}
}

// serveTimers hands images to the machines and ticks those whose time has come, until close.
func (c *shards[M]) serveTimers() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		// In this order: a shard that moves its time to an earlier one after it was looked at finds a later time here, and kicks.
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
				s.do(&event[M]{decide: func(m M, now time.Time) effect { m.onImage(now, d); return effect{} }})
			}
			// A busy shard only queues the tick, and sets its next time when it gets to it. Until then it is not due again.
			if due := s.due.Load(); due <= c.elapsed(time.Now()) && s.due.CompareAndSwap(due, never) {
				s.do(&event[M]{ticks: true})
			}
		}
	}
}

// appendMarker ends a transaction in a partition's log, by the control batch given, and in its machine. The error has a *kerr.Error in
// its chain, or is the log's (*storage.SequenceError).
func (c *shards[M]) appendMarker(partition int32, p coordProducer, commit bool, batch record.Batch, o storage.AppendOptions) error {
	s, code := c.shard(partition)
	if code != nil {
		return code
	}
	done := make(chan error, 1)
	s.do(&event[M]{marker: &markerEvent{p, commit, batch, o, done}, refuse: func(err error) { done <- err }})
	return <-done
}

// close ends all shards: whoever waits is answered NOT_COORDINATOR. Nothing runs when it returns.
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
