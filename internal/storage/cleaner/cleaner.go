package cleaner

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/segments"
)

// Settings configure the cleaner. The zero value disables it.
type Settings struct {
	Threads        int     // log.cleaner.threads
	DedupeBytes    int64   // log.cleaner.dedupe.buffer.size: memory of the offset maps of all threads
	LoadFactor     float64 // log.cleaner.io.buffer.load.factor
	BytesPerSecond float64 // log.cleaner.io.max.bytes.per.second: read and written, by all threads
	BackoffMs      int64   // log.cleaner.backoff.ms
}

// limited reports whether BytesPerSecond is a real limit. Its default is a rate that no disk reaches.
func (c *Settings) limited() bool { return c.BytesPerSecond > 0 && c.BytesPerSecond < 1<<50 }

const (
	// internalMapBytes is the offset map of the thread that cleans only internal topics, so that they never wait behind
	// a large topic. It holds 300,000 keys; more keys take another round.
	internalMapBytes = 8 << 20
	// mapBytesMax bounds one thread's map, as Kafka does.
	mapBytesMax = math.MaxInt32
	// retryMax bounds the backoff after a failed cleaning.
	retryMax = time.Hour
	retryMin = time.Second
	// rankingLifetime is how long a thread cleans logs in one order before it plans all of them again.
	rankingLifetime = 5 * time.Second
)

var internalTopics = []string{"__consumer_offsets", "__transaction_state", "__share_group_state"}

// A Cleaner compacts logs in the background. Each thread cleans one log at a time, the dirtiest first. When none is
// due, it frees its memory and waits for log.cleaner.backoff.ms. A log that cannot be cleaned is retried with
// exponential backoff and delays no other log. Kafka skips such a log until the next start.
type Cleaner struct {
	partitions func() []Partition
	events     func(storage.Event)
	log        *slog.Logger
	threads    sync.WaitGroup

	// mu guards the fields below. No lock is taken under it.
	mu              lock.Mutex
	ctx             context.Context // of all workers; nil before Start
	cfg             Settings
	workers         []bool        // which threads are running
	internalRunning bool          // whether the thread for internal topics is running
	wake            chan struct{} // closed and replaced when a setting of the cleaner or a log changes
	running         map[TopicPartition]context.CancelCauseFunc
	status          map[TopicPartition]*Status
	requested       map[TopicPartition]bool // see Request
	pacedUntil      time.Time               // when the bytes counted so far are within BytesPerSecond
}

// A Status is what the cleaner knows of a partition.
type Status struct {
	Partition TopicPartition
	Log       Log `json:"-"`
	Running   bool
	LastEnd   time.Time     // when the last cleaning ended; zero if there was none since the start
	Took      time.Duration // how long it took
	Last      Stats         // what it did
	Failures  int           // in a row
	Err       error         // why the last cleaning failed, or nil
	RetryAt   time.Time     // the earliest time of the next attempt
}

// New returns a Cleaner of the partitions that the function lists. It runs nothing before Start.
func New(cfg Settings, partitions func() []Partition, events func(storage.Event), log *slog.Logger) *Cleaner {
	return &Cleaner{cfg: cfg, partitions: partitions, events: events, log: log, requested: map[TopicPartition]bool{},
		wake: make(chan struct{}), running: map[TopicPartition]context.CancelCauseFunc{},
		status: map[TopicPartition]*Status{}}
}

// Reconfigure applies new settings at once. A cleaning in progress takes over only the I/O limit.
func (c *Cleaner) Reconfigure(cfg Settings) {
	c.mu.Lock()
	c.cfg = cfg
	c.mu.Unlock()
	c.Wake()
	c.startThreads()
}

// Settings returns the settings in effect.
func (c *Cleaner) Settings() Settings {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg
}

// Wait returns when every thread has ended. Cancel the context of Start first.
func (c *Cleaner) Wait() {
	c.mu.Lock()
	c.ctx = nil
	c.mu.Unlock()
	c.threads.Wait()
}

// Wake makes idle threads check the logs now. Call it after a config change, because log.cleaner.backoff.ms may be
// long.
func (c *Cleaner) Wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.wake)
	c.wake = make(chan struct{})
}

// Request asks for one cleaning of a partition, whatever its dirty ratio. It reports false if the cleaner is off.
func (c *Cleaner) Request(tp TopicPartition) bool {
	defer c.Wake()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Threads > 0 {
		c.requested[tp] = true
	}
	return c.cfg.Threads > 0
}

func (c *Cleaner) isRequested(tp TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requested[tp]
}

// Start starts the threads, which end with ctx.
func (c *Cleaner) Start(ctx context.Context) {
	c.mu.Lock()
	c.ctx = ctx
	c.mu.Unlock()
	c.startThreads()
}

// startThreads starts missing threads. Surplus threads exit by themselves.
func (c *Cleaner) startThreads() {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx := c.ctx
	if ctx == nil {
		return
	}
	for len(c.workers) < c.cfg.Threads {
		c.workers = append(c.workers, false)
	}
	for i := range c.cfg.Threads {
		if !c.workers[i] {
			c.workers[i] = true
			c.threads.Go(func() { c.work(ctx, i) })
		}
	}
	if c.cfg.Threads > 0 && !c.internalRunning {
		c.internalRunning = true
		c.threads.Go(func() { c.work(ctx, internalThread) })
	}
}

// internalThread is the number of the thread that cleans only internal topics.
const internalThread = -1

// settingsOrRetire returns the settings for thread i. It reports true if the thread is surplus and must exit.
func (c *Cleaner) settingsOrRetire(i int) (Settings, <-chan struct{}, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Threads > max(i, 0) {
		return c.cfg, c.wake, false
	}
	if i == internalThread {
		c.internalRunning = false
	} else {
		c.workers[i] = false
	}
	return c.cfg, nil, true
}

func (c *Cleaner) work(ctx context.Context, i int) {
	var round *cleanRound
	for ctx.Err() == nil {
		cfg, wake, retires := c.settingsOrRetire(i)
		if retires {
			return
		}
		if round == nil {
			round = &cleanRound{pace: c.Pace, workers: workerCount}
		}
		round.loadFactor = cfg.LoadFactor
		round.memory = min(cfg.DedupeBytes/int64(cfg.Threads), mapBytesMax)
		if i == internalThread {
			round.memory = min(round.memory, internalMapBytes)
		}
		did := c.cleanDue(ctx, round, i, wake)
		if i == 0 {
			c.retain(ctx)
		}
		if did {
			continue
		}
		round = nil
		backoffMs := min(max(cfg.BackoffMs, 1), math.MaxInt64/int64(time.Millisecond))
		timer := time.NewTimer(time.Duration(backoffMs) * time.Millisecond)
		select {
		case <-ctx.Done():
		case <-wake:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// A candidate is a log that is due to be cleaned.
type candidate struct {
	h        Partition
	plan     cleanPlan
	internal bool
}

// cleanDue cleans the logs that are due, until their order is outdated or wake is closed. It reports whether there was one.
func (c *Cleaner) cleanDue(ctx context.Context, round *cleanRound, worker int, wake <-chan struct{}) (did bool) {
	due, ranked := c.rank(worker), time.Now()
	for _, d := range due {
		if d.h.Removed() || d.h.Log().Rewriting() || !d.h.Log().Whole() {
			continue
		}
		if d = c.consider(d.h, worker); !d.plan.Due { // the log may have changed since
			continue
		}
		cleaning, end, ok := c.begin(ctx, d.h)
		if !ok {
			continue
		}
		c.clean(cleaning, round, d, worker)
		end()
		did = true

		select {
		case <-wake:
			return true
		default:
		}
		if ctx.Err() != nil || time.Since(ranked) > rankingLifetime {
			break
		}
	}
	return did
}

// rank lists the logs that are due: internal topics first, and then the dirtiest.
func (c *Cleaner) rank(worker int) (due []candidate) {
	for _, h := range c.partitions() {
		if d := c.consider(h, worker); d.plan.Due {
			due = append(due, d)
		}
	}
	slices.SortStableFunc(due, func(a, b candidate) int {
		if a.internal != b.internal {
			if a.internal {
				return -1
			}
			return 1
		}
		return cmp.Compare(b.plan.Ratio, a.plan.Ratio)
	})
	return due
}

// consider plans the cleaning of a log. The plan is not due if this thread may not clean the log now.
func (c *Cleaner) consider(h Partition, worker int) candidate {
	internal := slices.Contains(internalTopics, h.Log().Partition().Topic)
	if !h.Log().Config().Compact || (worker == internalThread && !internal) || c.skips(h) {
		return candidate{}
	}
	plan, err := planFor(h)
	if err != nil {
		if h.Log().Err() == nil && !errors.Is(err, segments.ErrGone) {
			c.failed(h, err, Stats{}, 0)
		}
		return candidate{}
	}
	if plan.CheckpointInvalid {
		c.log.Warn("the cleaner checkpoint is outside the log; the whole log counts as dirty",
			"partition", h.Log().Partition().String(), "log_start", plan.First)
		c.checkpoint(h, plan.First)
	}
	if !plan.Due && plan.Dirty > 0 && plan.First < plan.Limit && c.isRequested(h.Log().Partition()) {
		plan.Due, plan.Why = true, "an operator requested it"
	}
	return candidate{h, plan, internal}
}

// planFor decides whether a log is due now.
func planFor(h Partition) (cleanPlan, error) {
	v, err := viewOf(h.Log(), h.FirstDirtyOffset(), h.HighWatermark())
	if err != nil {
		return cleanPlan{}, err
	}
	return planClean(time.Now().UnixMilli(), v), nil
}

// skips reports whether a log is being cleaned, has failed, or is in its backoff.
func (c *Cleaner) skips(h Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[h.Log().Partition()] != nil || h.Log().Err() != nil {
		return true
	}
	s := c.status[h.Log().Partition()]
	return s != nil && s.Log == h.Log() && time.Now().Before(s.RetryAt)
}

// Busy reports whether a log is being cleaned. Deleting its segments then would abort the cleaning.
func (c *Cleaner) Busy(tp TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[tp] != nil
}

// begin reserves a log for cleaning, unless another thread has it.
func (c *Cleaner) begin(ctx context.Context, h Partition) (_ context.Context, end func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[h.Log().Partition()] != nil {
		return nil, nil, false
	}
	ctx, cancel := context.WithCancelCause(ctx)
	c.running[h.Log().Partition()] = cancel
	return ctx, func() {
		cancel(nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.running, h.Log().Partition())
		delete(c.requested, h.Log().Partition())
	}, true
}

// Abort ends a cleaning soon, and forgets the partition.
func (c *Cleaner) Abort(tp TopicPartition, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cancel := c.running[tp]; cancel != nil {
		cancel(errors.New(why))
	}
	delete(c.status, tp)
	delete(c.requested, tp)
}

func (c *Cleaner) clean(ctx context.Context, round *cleanRound, d candidate, worker int) {
	h, began := d.h, time.Now()
	if permitted, err := h.Log().RequestLimits(ctx, storage.Limits{CompactedTo: d.plan.Limit}); !permitted { // keeps I8
		c.log.Debug("compaction waits for the controller", "partition", h.Log().Partition().String(), "error", err)
		c.updateStatus(h, func(s *Status) { s.RetryAt = time.Now().Add(retryMin) })
		return
	}
	end, stats, err := round.run(ctx, h.Log(), d.plan.First, d.plan.Limit, began.UnixMilli())
	took := time.Since(began)
	switch {
	case err == nil:
		c.checkpoint(h, end)
		c.updateStatus(h, func(s *Status) {
			*s = Status{Partition: h.Log().Partition(), Log: h.Log(), LastEnd: time.Now(), Took: took, Last: stats}
		})
		c.log.Info("cleaned a log", "partition", h.Log().Partition().String(), "thread", worker,
			"because", d.plan.Why, "did", stats.String(), "took", took.Round(time.Millisecond))
	case errors.Is(err, storage.ErrCleaningAborted) || ctx.Err() != nil:
		if end > d.plan.First {
			c.checkpoint(h, end)
		}
		c.log.Info("compaction was aborted", "partition", h.Log().Partition().String(), "cause", err)
		c.updateStatus(h, func(s *Status) { s.RetryAt = time.Now().Add(retryMin) })
	default:
		c.failed(h, err, stats, took)
		if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS) {
			h.FailDir(err)
		}
	}
}

// failed records a failed cleaning and schedules the retry.
func (c *Cleaner) failed(h Partition, err error, stats Stats, took time.Duration) {
	var wait time.Duration
	c.updateStatus(h, func(s *Status) {
		s.Failures++
		s.Err, s.Last, s.Took, s.LastEnd = err, stats, took, time.Now()
		wait = min(retryMin<<min(s.Failures, 20), retryMax)
		s.RetryAt = time.Now().Add(wait)
	})
	guard.Uncleanable.Error(c.log, "compaction failed and will be retried",
		"partition", h.Log().Partition().String(), "error", err, "again_in", wait)
	c.events(storage.Event{Partition: h.Log().Partition(), Kind: storage.EventCleanFailed, Offset: -1, Cause: err.Error()})
}

func (c *Cleaner) updateStatus(h Partition, change func(*Status)) {
	deleted := h.Removed()
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.status[h.Log().Partition()]
	if s == nil || s.Log != h.Log() {
		s = &Status{Partition: h.Log().Partition(), Log: h.Log()}
	}
	change(s)
	if !deleted {
		c.status[h.Log().Partition()] = s
	}
}

// checkpoint stores the offset up to which a log is clean.
func (c *Cleaner) checkpoint(h Partition, end Offset) {
	if err := h.SetCleanedTo(end); err != nil {
		c.log.Error("the cleaner's checkpoint write failed", "partition", h.Log().Partition().String(), "error", err)
	}
}

// Pace waits until n more bytes are within log.cleaner.io.max.bytes.per.second.
func (c *Cleaner) Pace(ctx context.Context, n int) error {
	c.mu.Lock()
	rate := c.cfg.BytesPerSecond
	if !c.cfg.limited() {
		c.mu.Unlock()
		return nil
	}
	now := time.Now()
	if c.pacedUntil.Before(now) {
		c.pacedUntil = now
	}
	wait := c.pacedUntil.Sub(now)
	c.pacedUntil = c.pacedUntil.Add(time.Duration(min(float64(n)/rate, 3600) * float64(time.Second)))
	c.mu.Unlock()
	if wait <= 0 {
		return nil
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return abortf("%v", context.Cause(ctx))
	case <-timer.C:
		return nil
	}
}

// retain applies retention to compacted logs, which Kafka's cleaner does after each turn.
func (c *Cleaner) retain(ctx context.Context) {
	for _, h := range c.partitions() {
		if ctx.Err() != nil {
			return
		}
		if h.Log().Config().Compact {
			h.ApplyRetention(ctx)
		}
	}
}

// Statuses returns the status of each partition that the cleaner has attempted, in no order.
func (c *Cleaner) Statuses() []Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]Status, 0, len(c.status))
	for tp, s := range c.status {
		status := *s
		status.Running = c.running[tp] != nil
		all = append(all, status)
	}
	return all
}
