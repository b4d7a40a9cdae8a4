package logmove

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// EventFailed is the kind of event for a move that was abandoned after an error.
const EventFailed storage.EventKind = "move-failed"

// Options of a Mover.
type Options struct {
	Logs           *logdir.Manager
	BytesPerSecond func() int64
	// Moved is called when a log may have changed its directory.
	Moved  func()
	Events func(storage.Event)
}

// A Mover is safe for concurrent use.
type Mover struct {
	o       Options
	limiter *ratelimit.Limiter
	queued  chan struct{}

	mu    lock.Mutex
	moves map[storage.TopicPartition]*move
}

type move struct {
	log       *storage.Log
	dir       string
	cancel    context.CancelFunc // nil while it is queued
	cancelled bool
	done      chan struct{}
}

// New returns a Mover without workers.
func New(o Options) *Mover {
	return &Mover{o: o, limiter: ratelimit.New(o.BytesPerSecond), queued: make(chan struct{}, 1), moves: map[storage.TopicPartition]*move{}}
}

// Move queues a move to dir, one of log.dirs. The log's current directory only cancels a move. keeps I1
func (m *Mover) Move(log *storage.Log, dir string) {
	tp := log.Partition()
	m.mu.Lock()
	defer m.mu.Unlock()
	for v := m.moves[tp]; v != nil && v.cancel != nil; v = m.moves[tp] {
		if v.dir == dir && v.log == log && !v.cancelled {
			return
		}
		v.cancelled = true
		v.cancel()
		m.mu.Unlock()
		<-v.done
		m.mu.Lock()
	}
	delete(m.moves, tp)
	if path.Dir(log.Dir()) != path.Clean(dir) {
		m.moves[tp] = &move{log: log, dir: dir, done: make(chan struct{})}
		m.wake()
	}
}

// Prefer names the directory of a replica that this broker does not have yet (KIP-113).
func (m *Mover) Prefer(tp storage.TopicPartition, dir string) { m.o.Logs.Prefer(tp, dir) }

func (m *Mover) wake() {
	select {
	case m.queued <- struct{}{}:
	default:
	}
}

// FutureLogs lists the running and queued moves, in no order. keeps I3
func (m *Mover) FutureLogs() (all []logdir.FutureLog) {
	running := m.o.Logs.FutureLogs()
	m.mu.Lock()
	defer m.mu.Unlock()
	for tp, v := range m.moves {
		if m.o.Logs.Log(tp) != v.log || path.Dir(v.log.Dir()) == path.Clean(v.dir) {
			continue
		}
		f := logdir.FutureLog{Partition: tp, Dir: v.dir, OffsetLag: int64(v.log.EndOffset() - v.log.LocalStartOffset())}
		if i := slices.IndexFunc(running, func(r logdir.FutureLog) bool { return r.Partition == tp }); i >= 0 {
			f = running[i]
		}
		all = append(all, f)
	}
	return all
}

// Work runs one move at a time until ctx ends. Several goroutines may call it. keeps I2
func (m *Mover) Work(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-m.queued:
			m.runNext(ctx)
		}
	}
}

func (m *Mover) take(cancel context.CancelFunc) *move {
	m.mu.Lock()
	defer m.mu.Unlock()
	for tp, v := range m.moves {
		switch {
		case v.cancel != nil:
		case m.o.Logs.Log(tp) != v.log: // deleted while it was queued
			delete(m.moves, tp)
		default:
			v.cancel = cancel
			m.wake() // there may be more
			return v
		}
	}
	return nil
}

func (m *Mover) runNext(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	v := m.take(cancel)
	if v == nil {
		return
	}
	tp := v.log.Partition()
	err := m.o.Logs.MoveLog(ctx, tp, v.dir, m.limiter.Wait)
	if err != nil && !errors.Is(err, context.Canceled) {
		m.o.Events(storage.Event{Partition: tp, Kind: EventFailed, Offset: -1, Cause: fmt.Sprintf("moving to %s: %v", v.dir, err)})
	}
	m.o.Moved()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.moves, tp)
	close(v.done)
}

// Rate is the limit in effect, in bytes per second.
func (m *Mover) Rate() int64 { return m.o.BytesPerSecond() }
