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

// A removal is a -delete directory that waits to be removed.
type removal struct {
	dir   *dataDir
	name  string
	tp    TopicPartition // of log
	log   *storage.Log   // still open for its readers; nil if an earlier run left the directory
	due   time.Time
	bytes int64 // of its segments; 0 if unknown
}

// removals is the queue of directories to be removed.
type removals struct {
	mu    lock.Mutex    // guards the fields below
	queue []removal     // by due, the earliest first
	wake  chan struct{} // closed when the queue gets a new head; nil if run is not waiting
	// failed has the error of each directory whose last removal failed, by path.
	failed map[string]error
}

func (r *removals) add(item removal, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	item.due = time.Now().Add(delay)
	// After the removals that are due at the same time.
	at, _ := slices.BinarySearchFunc(r.queue, item.due, func(q removal, due time.Time) int {
		if q.due.After(due) {
			return 1
		}
		return -1
	})
	r.queue = slices.Insert(r.queue, at, item)
	if at == 0 && r.wake != nil {
		close(r.wake)
		r.wake = nil
	}
}

// next returns when the first removal is due, if there is one, and a channel that closes when the queue gets a new
// head.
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

// bytesIn is the space that the queued removals will free in a directory.
func (r *removals) bytesIn(d *dataDir) (sum int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, item := range r.queue {
		if item.dir == d {
			sum += item.bytes
		}
	}
	return sum
}

// pop takes the first removal, if it is due.
func (r *removals) pop() (_ removal, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 || time.Now().Before(r.queue[0].due) {
		return removal{}, false
	}
	item := r.queue[0]
	r.queue[0] = removal{}
	r.queue = r.queue[1:]
	return item, true
}

// take takes the removals that pick accepts, due or not.
func (r *removals) take(pick func(removal) bool) (taken []removal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = slices.DeleteFunc(r.queue, func(item removal) bool {
		if pick(item) {
			taken = append(taken, item)
		}
		return pick(item)
	})
	return taken
}

func (r *removals) run(ctx context.Context) {
	for {
		due, ok, wake := r.next()
		var timeout <-chan time.Time
		if ok {
			timeout = time.After(time.Until(due))
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
			continue
		case <-timeout:
		}
		item, ok := r.pop()
		if !ok {
			continue
		}
		if err := r.remove(item); err != nil {
			item.dir.log.Error("could not remove the directory of a deleted partition; it is retried",
				"directory", path.Join(item.dir.path, item.name), "error", err)
			if errors.Is(err, syscall.EIO) {
				item.dir.fail(err)
			}
		}
	}
}

func (r *removals) remove(item removal) error {
	if item.log != nil {
		item.log.Abandon()
	}
	dir := path.Join(item.dir.path, item.name)
	err := item.dir.fs.RemoveAll(dir)
	if err == nil {
		err = item.dir.purgeJournal(item.tp)
	}
	r.setFailure(dir, err)
	if err != nil {
		return err
	}
	item.dir.log.Info("removed the directory of a deleted partition", "directory", dir)
	return nil
}

// removeAtOnce removes the directory of a closed log, on a disk that has no space for its longer -delete name.
func (d *dataDir) removeAtOnce(tp TopicPartition) error {
	if err := errors.Join(d.fs.RemoveAll(path.Join(d.path, tp.String())), d.syncNames()); err != nil {
		return err
	}
	if j := d.journal.Load(); j != nil {
		j.Forget(tp)
	}
	return nil
}

func (r *removals) setFailure(dir string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.failed, dir)
		return
	}
	if r.failed == nil {
		r.failed = map[string]error{}
	}
	r.failed[dir] = err
}

func (r *removals) failure(dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed[dir]
}

// abandon closes the queued logs, and leaves their directories for the next start to remove. run must have returned.
func (r *removals) abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, item := range r.queue {
		if item.log != nil {
			item.log.Abandon()
		}
	}
	r.queue = nil
}
