package logdir

import (
	"context"
	"errors"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/storage"
)

// A removal is a -delete directory that is to go.
type removal struct {
	dir  *dataDir
	name string
	tp   TopicPartition // of log
	log  *storage.Log   // still open for those who read it; nil for one that an earlier run left
	due  time.Time
}

// removals is the queue of directories to be removed.
type removals struct {
	mu    lock.Mutex    // guards the fields below
	queue []removal     // by due, the earliest first
	wake  chan struct{} // closed when another comes first; nil: nobody waits
}

func (r *removals) add(what removal, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	what.due = time.Now().Add(delay)
	at, _ := slices.BinarySearchFunc(r.queue, what.due, func(q removal, due time.Time) int { // after those of the same time
		if q.due.After(due) {
			return 1
		}
		return -1
	})
	r.queue = slices.Insert(r.queue, at, what)
	if at == 0 && r.wake != nil {
		close(r.wake)
		r.wake = nil
	}
}

// next returns when the first removal is due, if there is one, and a channel that closes when another comes first.
func (r *removals) next() (due time.Time, ok bool, wake <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.wake == nil {
		r.wake = make(chan struct{})
	}
	if len(r.queue) > 0 {
		return r.queue[0].due, true, r.wake
	}
	return time.Time{}, false, r.wake
}

// pop takes the first removal, which is due.
func (r *removals) pop() removal {
	r.mu.Lock()
	defer r.mu.Unlock()
	what := r.queue[0]
	r.queue[0] = removal{}
	r.queue = r.queue[1:]
	return what
}

func (r *removals) run(ctx context.Context, m *Manager) {
	for {
		due, ok, wake := r.next()
		if !ok {
			select {
			case <-ctx.Done():
				return
			case <-wake:
			}
			continue
		}
		timer := time.NewTimer(time.Until(due))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-wake:
			timer.Stop()
			continue
		case <-timer.C:
		}
		what := r.pop() // if another came first in this moment, that is due as well
		if err := what.do(m); err != nil {
			m.log.Error("could not remove the directory of a deleted partition; the next start retries", "directory", path.Join(what.dir.path, what.name), "error", err)
			if errors.Is(err, syscall.EIO) {
				what.dir.fail(err)
			}
		}
	}
}

func (r removal) do(m *Manager) error {
	if r.log != nil {
		r.log.Abandon()
	}
	if err := m.o.FS.RemoveAll(path.Join(r.dir.path, r.name)); err != nil {
		return err
	}
	m.log.Info("removed the directory of a deleted partition", "directory", path.Join(r.dir.path, r.name))
	return nil
}

// abandon lets go of the logs that wait; their directories are for the next start to remove. No run is under way any more.
func (r *removals) abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, what := range r.queue {
		if what.log != nil {
			what.log.Abandon()
		}
	}
	r.queue = nil
}
