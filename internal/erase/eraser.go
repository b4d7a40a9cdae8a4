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
	Image    *watch.Value[*metadata.Image] // the latest image that Replicas has applied
	Requests func(*metadata.Image) *erasedkeys.Registry
	Replicas *replica.Manager
	Logs     *logdir.Manager
	Strays   *stray.Sweeper
	Remote   Remote // nil without tiered storage
	Log      *slog.Logger
}

// An Eraser removes erased records from the logs of one broker, and scans for those that are left. It is safe for concurrent use.
type Eraser struct {
	o              Options
	ctx            context.Context
	running        sync.WaitGroup // the goroutines of the scans
	firstRoundDone *watch.Value[bool]

	// mu guards the two maps below.
	mu       lock.Mutex
	failures map[*storage.Log]*failure
	scans    map[string]*scan
}

// A failure is the last failed attempt to erase from a log, and the time of the next attempt.
type failure struct {
	err     error
	due     time.Time
	backoff timing.Backoff
}

const retryPauseMax = time.Minute

// New returns an Eraser whose work ends with ctx.
func New(ctx context.Context, o Options) *Eraser {
	return &Eraser{o: o, ctx: ctx, firstRoundDone: watch.New(false), failures: map[*storage.Log]*failure{}, scans: map[string]*scan{}}
}

// Run erases from each log that has a pending erasure, one log at a time. It returns once the context and all scans have ended.
func (e *Eraser) Run() {
	if len(e.o.Requests(e.o.Image.Load()).Requests) > 0 {
		e.erasePendingLogs((*storage.Log).FilterMissed)
	}
	e.firstRoundDone.Store(true)
	for e.ctx.Err() == nil {
		img, changed := e.o.Image.Watch()
		pause := time.Hour
		if len(e.o.Requests(img).Requests) > 0 {
			e.erasePendingLogs((*storage.Log).FilterPending)
			pause = time.Second // a log can come online without a change of the metadata
		}
		timing.SleepOrWake(e.ctx, pause, changed)
	}
	e.mu.Lock() // waits for a startScan that is under way; later ones see that the context has ended
	defer e.running.Wait()
	e.mu.Unlock()
}

// AwaitFirstRound waits until the Eraser has tried once to carry out each request that the broker had missed at its start.
func (e *Eraser) AwaitFirstRound(ctx context.Context) error {
	_, err := e.firstRoundDone.Await(ctx, func(done bool) bool { return done })
	return err
}

// erasePendingLogs makes one attempt for each log that has a pending erasure, unless the log is backing off after a failure. keeps I2
func (e *Eraser) erasePendingLogs(isPending func(*storage.Log) bool) {
	pending := map[*storage.Log]bool{}
	for _, p := range e.o.Replicas.Partitions() {
		log := p.Log()
		needsErasure := log != nil && log.Err() == nil && isPending(log)
		if !needsErasure || e.ctx.Err() != nil {
			continue
		}
		pending[log] = true
		last := e.lastFailure(log)
		if time.Now().Before(last.due) {
			continue
		}
		err := cleaner.ApplyFilter(e.ctx, log, e.pace(e.ctx, nil))
		if err == nil {
			delete(pending, log)
			continue
		}
		interrupted := errors.Is(err, storage.ErrCleaningAborted) || e.ctx.Err() != nil || p.Gone()
		if !interrupted {
			e.recordFailure(log, last, err)
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.failures, func(log *storage.Log, _ *failure) bool { return !pending[log] })
}

// recordFailure schedules the next attempt to erase from a log. It logs only the first of consecutive failures.
func (e *Eraser) recordFailure(log *storage.Log, last failure, err error) {
	if last.err == nil {
		e.o.Log.Error("cannot erase keys from a replica; reads leave their records out, and the erasure is retried",
			"partition", log.Partition().String(), "error", err)
	}
	last.err = err
	last.backoff.Max = retryPauseMax
	last.due = time.Now().Add(last.backoff.Next())
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failures[log] = &last
}

// lastFailure returns the zero value for a log whose erasure has not failed.
func (e *Eraser) lastFailure(log *storage.Log) failure {
	e.mu.Lock()
	defer e.mu.Unlock()
	return *cmp.Or(e.failures[log], &failure{})
}

// pace returns an erasedkeys.Filter.Pace that shares the log cleaner's I/O limit. It adds the bytes to read, which may be nil.
func (e *Eraser) pace(ctx context.Context, read *atomic.Int64) func(int) error {
	const step = 256 << 10
	unpaced := 0
	return func(bytes int) error {
		if read != nil {
			read.Add(int64(bytes))
		}
		unpaced += bytes
		if unpaced < step {
			return nil
		}
		due := unpaced
		unpaced = 0
		return cmp.Or(ctx.Err(), e.o.Logs.PaceLikeCleaner(ctx, due))
	}
}

// A Replica is the state of one of this broker's replicas.
type Replica struct {
	Partition int32 `json:"partition"`
	// End is the leader epoch and the log end offset. Only the leader sets it.
	End *erasedkeys.Position `json:"end,omitempty"`
	// Pending means that the replica, or for a leader the remote store, may still have erased records.
	Pending bool   `json:"pending,omitempty"`
	Error   string `json:"error,omitempty"` // why the replica is offline, or why the last attempt to erase failed
}

// replicas returns this broker's replicas of a topic, ordered by partition.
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
		all = append(all, e.replicaState(ctx, p))
	}
	return all
}

func (e *Eraser) replicaState(ctx context.Context, p *replica.Partition) Replica {
	r := Replica{Partition: p.TopicPartition().Partition}
	log := p.Log()
	err := p.CheckReplica(-1)
	if err != nil || log == nil {
		r.Pending = true
		r.Error = errorText(err)
		return r
	}
	r.Pending = log.FilterPending()
	if r.Pending {
		err = e.lastFailure(log).err
	}
	// The end offset belongs to the epoch only if the replica still leads in that epoch after the offset was read.
	_, epoch := p.Leader()
	end := log.EndOffset()
	isLeader := p.CheckLeader(epoch) == nil
	if isLeader {
		r.End = &erasedkeys.Position{Epoch: epoch, Offset: end}
	}
	set := erasedkeys.Of(log)
	remoteMayHaveRecords := isLeader && set != nil && e.o.Remote != nil
	if !r.Pending && remoteMayHaveRecords {
		r.Pending, err = e.o.Remote.ErasurePending(ctx, p, set)
	}
	r.Error = errorText(err)
	return r
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
