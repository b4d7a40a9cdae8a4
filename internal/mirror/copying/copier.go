package copying

import (
	"context"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
)

// A Copier copies the records of the chosen topics that are in one state.
type Copier struct {
	*mirror.Link
	origin  private.MirrorState
	chooses func(topic string) bool
	rate    *ratelimit.Limiter
	window  window

	work                           sync.WaitGroup
	refreshDue, cutDue, examineDue chan struct{}
	erasing                        chan struct{} // holds a token while erase requests are copied

	// mu guards the fields below, and those of topics, partitions, streams and workers. It is never held during a request.
	mu                sync.Mutex
	changed           chan struct{} // closed and replaced when a stream advances
	view              *client.View  // of the source; nil before the first refresh
	topics            map[string]*topic
	fetchers, writers map[workerKey]*worker
	warnings          map[string]warning // by subject
	queuedBytes       int
	offsetsAhead      bool      // see mirror.Run
	groupsAt          time.Time // the target has the group offsets that the source had then
	copiedBytes       int64
	hold              hold
	originals         map[string]string // the state configs that copyOriginals has stored. A target of 0.8.0 does not list them
}

// A topic is a copy.
type topic struct {
	private.BackupTopic
	replicas     int
	partitions   []*partition
	stored       mirror.Progress // as an earlier process has left it, but for Transactions and Begun
	recreated    bool            // at the source
	missingSince time.Time       // at the source
	deleted      bool            // each refresh has missed it for deletedAfter
	erasures     string          // erasuresOf its source, when all were copied
	unerased     bool            // copying them has failed for a reason that lasts
	refused      []string        // the configs that the target does not accept
}

// A partition outlives its streams.
type partition struct {
	client.TopicPartition
	topic  *topic
	stream *stream // nil or closed while it is not being copied
	marks  mirror.Marks
	lag

	gaps     int   // counts the reasons for marks.Unchecked
	gapsEnd  int64 // the comparison waits until the copy ends here, since more gaps may follow
	compared bool  // this process has found marks.Differs

	released    int64 // markers below it need not be held
	markersEnd  int64 // the offset after the last marker that was queued
	sentEnd     int64 // no write has reached beyond it
	failure     error
	failedSince time.Time
	retryAt     time.Time
}

func (p *partition) stopped() bool { return p.marks.Stopped() != "" || p.topic.stopped() != "" }

// live reports whether the source is known to continue the copy, and is being read.
func (p *partition) live() bool {
	return p.stream != nil && !p.stream.closed && p.stream.confirmedIn > 0
}

// A workerKey tells apart the workers of one broker.
type workerKey struct {
	address string
	number  int
}

// A worker is a goroutine for one broker.
type worker struct {
	address string
	due     []*stream // new or closed ones for a fetcher, and those with work for a writer
	wake    chan struct{}
	stop    context.CancelFunc
	seen    time.Time // when a fetcher sent the last request that was answered for all its streams
	asking  time.Time // when it sent the request that it waits for
}

func (w *worker) notify(s *stream) {
	w.due = append(w.due, s)
	mirror.Signal(w.wake)
}

func NewCopier(l *mirror.Link, origin private.MirrorState, chooses func(string) bool) *Copier {
	return &Copier{
		Link: l, origin: origin, chooses: chooses,
		refreshDue: make(chan struct{}, 1), cutDue: make(chan struct{}, 1), examineDue: make(chan struct{}, 1),
		erasing: make(chan struct{}, 1),
		changed: make(chan struct{}), topics: map[string]*topic{}, warnings: map[string]warning{},
		fetchers: map[workerKey]*worker{}, writers: map[workerKey]*worker{}, originals: map[string]string{},
	}
}

// Start begins to copy. The caller ends ctx, and then calls Wait.
func (c *Copier) Start(ctx context.Context) {
	c.repeat(ctx, task{"Reading the metadata", 2 * time.Second, c.refreshDue, c.refresh})
	c.repeat(ctx, task{"Comparing partitions", 5 * time.Second, c.examineDue, c.examine})
}

// Wait returns when all goroutines have ended.
func (c *Copier) Wait() { c.work.Wait() }

// A task is periodic work.
type task struct {
	name     string
	interval time.Duration
	due      chan struct{} // runs it early; may be nil
	do       func(context.Context) error
}

// repeat runs a task until ctx ends. One that takes long runs less often, so that a large cluster is not kept busy.
func (c *Copier) repeat(ctx context.Context, t task) {
	const pauseMin, restFactor, stretchMax = 200 * time.Millisecond, 50, 5
	c.work.Go(func() {
		for ctx.Err() == nil {
			began := time.Now()
			err := t.do(ctx)
			if ctx.Err() == nil {
				c.noteOutcome(t.name, err)
			}
			pause := min(max(restFactor*time.Since(began), t.interval), stretchMax*t.interval)
			if client.IsTransient(err) {
				pause = 2 * pauseMin
			}
			timing.Sleep(ctx, pauseMin)
			timing.SleepOrWake(ctx, pause-pauseMin, t.due)
		}
	})
}

// locked runs f with mu held.
func (c *Copier) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// announce wakes the callers of await. mu is held.
func (c *Copier) announce() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// await waits until done, which runs with mu held, returns true. It returns false if ctx ends first.
func (c *Copier) await(ctx context.Context, done func() bool) bool {
	for {
		c.mu.Lock()
		isDone, changed := done(), c.changed
		c.mu.Unlock()
		if isDone {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// partitions yields all partitions. mu is held.
func (c *Copier) partitions(yield func(*partition) bool) {
	for _, t := range c.topics {
		for _, p := range t.partitions {
			if !yield(p) {
				return
			}
		}
	}
}

// partition returns nil for one that is not known. mu is held.
func (c *Copier) partition(tp client.TopicPartition) *partition {
	if t := c.topics[tp.Topic]; t != nil && tp.Partition >= 0 && int(tp.Partition) < len(t.partitions) {
		return t.partitions[tp.Partition]
	}
	return nil
}

// saveMarks stores the marks of some partitions, if they have changed.
func (c *Copier) saveMarks(ctx context.Context, partitions ...*partition) error {
	if len(partitions) == 0 {
		return nil
	}
	return c.State.Update(ctx, func(t *mirror.Table) {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, p := range partitions {
			t.Set(mirror.MarksKey(p.topic.ID, p.Partition), p.marks)
		}
	})
}
