package erase

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// Remote is what an Eraser needs of a *tiered.Manager.
type Remote interface {
	ErasurePending(context.Context, *replica.Partition, *erasedkeys.Set) (bool, error)
	CountErased(context.Context, *replica.Partition, *erasedkeys.Set, *erasedkeys.Filter) (records int64, tiered bool, _ error)
	DropCached(topicID kmeta.UUID)
}

// Options of an Eraser.
type Options struct {
	Image    *watch.Value[*metadata.Image] // which Replicas has applied
	Requests func(*metadata.Image) *erasedkeys.Registry
	Replicas *replica.Manager
	Logs     *logdir.Manager
	Strays   *stray.Sweeper
	Remote   Remote // nil without tiered storage
	Log      *slog.Logger
}

// An Eraser is safe for concurrent use.
type Eraser struct {
	o       Options
	ctx     context.Context
	running sync.WaitGroup
	erased  *watch.Value[bool] // true after the first round

	mu       lock.Mutex
	failures map[*storage.Log]*failure
	scans    map[string]*scan
}

type failure struct {
	err     error
	due     time.Time
	backoff timing.Backoff
}

const retryPauseMax = time.Minute

// New returns an Eraser whose work ends with ctx.
func New(ctx context.Context, o Options) *Eraser {
	return &Eraser{o: o, ctx: ctx, erased: watch.New(false), failures: map[*storage.Log]*failure{}, scans: map[string]*scan{}}
}

// Run erases from each log that has a pending erasure, one at a time. It returns when the Eraser's scans have ended too.
func (e *Eraser) Run() {
	for e.ctx.Err() == nil {
		img, changed := e.o.Image.Watch()
		pause := time.Hour
		if len(e.o.Requests(img).Requests) > 0 {
			e.round()
			pause = time.Second // a log can come online without a change of the metadata
		}
		e.erased.Store(true)
		timing.SleepOrWake(e.ctx, pause, changed)
	}
	e.mu.Lock() // no scan starts from here on
	defer e.running.Wait()
	e.mu.Unlock()
}

// AwaitFirstRound waits until each log that the broker had at its start is erased or has failed to be.
func (e *Eraser) AwaitFirstRound(ctx context.Context) error {
	_, err := e.erased.Await(ctx, func(done bool) bool { return done })
	return err
}

// round keeps I2
func (e *Eraser) round() {
	pending := map[*storage.Log]bool{}
	for _, p := range e.o.Replicas.Partitions() {
		log := p.Log()
		if log == nil || log.Err() != nil || !log.FilterPending() || e.ctx.Err() != nil {
			continue
		}
		pending[log] = true
		last := e.failure(log)
		if time.Now().Before(last.due) {
			continue
		}
		err := cleaner.ApplyFilter(e.ctx, log, e.pace(e.ctx, nil))
		if pending[log] = err != nil; err == nil || errors.Is(err, storage.ErrCleaningAborted) || e.ctx.Err() != nil || p.Gone() {
			continue
		}
		if last.err == nil {
			e.o.Log.Error("cannot erase keys from a replica; reads leave their records out, and the erasure is retried", "partition", log.Partition().String(), "error", err)
		}
		last.backoff.Max = retryPauseMax
		last.err, last.due = err, time.Now().Add(last.backoff.Next())
		e.mu.Lock()
		e.failures[log] = &last
		e.mu.Unlock()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.failures, func(log *storage.Log, _ *failure) bool { return !pending[log] })
}

func (e *Eraser) failure(log *storage.Log) failure {
	e.mu.Lock()
	defer e.mu.Unlock()
	return *cmp.Or(e.failures[log], &failure{})
}

// pace returns an erasedkeys.Filter.Pace that shares the cleaner's I/O limit. read may be nil.
func (e *Eraser) pace(ctx context.Context, read *atomic.Int64) func(int) error {
	const step = 256 << 10
	unpaced := 0
	return func(bytes int) error {
		if read != nil {
			read.Add(int64(bytes))
		}
		if unpaced += bytes; unpaced < step {
			return nil
		}
		bytes, unpaced = unpaced, 0
		return cmp.Or(ctx.Err(), e.o.Logs.PaceLikeCleaner(ctx, bytes))
	}
}

// A Replica is the state of one of this broker's replicas.
type Replica struct {
	Partition int32 `json:"partition"`
	// End is set by the leader. All records that it has taken lie before it.
	End *erasedkeys.Position `json:"end,omitempty"`
	// Pending means that the replica, or for a leader the remote store, may still have erased records.
	Pending bool   `json:"pending,omitempty"`
	Error   string `json:"error,omitempty"` // why it is offline, or the last attempt failed
}

// replicas returns this broker's replicas of a topic, in order.
func (e *Eraser) replicas(topicID kmeta.UUID) (all []*replica.Partition) {
	if t := e.o.Image.Load().TopicByID(topicID); t != nil {
		for n := range t.Partitions {
			if p := e.o.Replicas.PartitionByID(topicID, int32(n)); p != nil {
				all = append(all, p)
			}
		}
	}
	return all
}

// State describes this broker's replicas of a topic.
func (e *Eraser) State(ctx context.Context, topicID kmeta.UUID) (all []Replica) {
	for _, p := range e.replicas(topicID) {
		r, log := Replica{Partition: p.TopicPartition().Partition}, p.Log()
		err := p.CheckReplica(-1)
		if r.Pending = err != nil || log == nil; !r.Pending {
			if r.Pending = log.FilterPending(); r.Pending {
				err = e.failure(log).err
			}
			_, epoch := p.Leader()
			if end := log.EndOffset(); p.CheckLeader(epoch) == nil {
				r.End = &erasedkeys.Position{Epoch: epoch, Offset: end}
			}
			if set := erasedkeys.Of(log); !r.Pending && r.End != nil && set != nil && e.o.Remote != nil {
				r.Pending, err = e.o.Remote.ErasurePending(ctx, p, set)
			}
		}
		r.Error = text(err)
		all = append(all, r)
	}
	return all
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
