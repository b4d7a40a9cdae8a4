package vfs

import (
	"errors"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// Usage counts as a call of the Disk, because statfs hangs with a network or FUSE file system.
func (w *Watched) Usage(name string) (usage Usage, err error) {
	d := w.Disk(name)
	if d == nil {
		return w.FS.Usage(name)
	}
	err = d.queries.run(func() (err error) {
		usage, err = w.FS.Usage(name)
		return err
	})
	return usage, err
}

// A usageQuery lets the callers of RecentUsage share one statfs.
type usageQuery struct {
	mu       lock.Mutex // guards the fields below
	done     chan struct{}
	deadline time.Time // of the callers that wait for done, which is nil unless a statfs runs
	last     Usage
	lastErr  error
}

var errNoUsageYet = errors.New("the volume does not answer")

// RecentUsage is Usage for reports. dir is a watched directory. If its volume does not answer within a second, the result is the last one.
func (w *Watched) RecentUsage(dir string) (Usage, error) {
	q := &w.Disk(dir).usage
	done, deadline := q.start(func() (Usage, error) { return w.Usage(dir) })
	select {
	case <-done:
	case <-time.After(time.Until(deadline)):
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.last, q.lastErr
}

// start runs statfs in the background, unless one runs already.
func (q *usageQuery) start(statfs func() (Usage, error)) (done <-chan struct{}, deadline time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.done == nil {
		q.done, q.deadline = make(chan struct{}), time.Now().Add(slowCall)
		go func() {
			usage, err := statfs()
			q.mu.Lock()
			defer q.mu.Unlock()
			close(q.done)
			q.last, q.lastErr, q.done = usage, err, nil
		}()
	}
	return q.done, q.deadline
}
