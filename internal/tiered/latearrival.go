package tiered

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// The objects of an abandoned upload can arrive in the store after their deletion: the old leader may still be sending them, and a
// store can complete a request that has timed out. The old leader may be gone by then, so the catalog must remember them (I11).

const (
	// lateArrivalWait is the time between the two deletions of an abandoned upload's objects.
	lateArrivalWait = 5 * time.Minute
	// leadershipCheckInterval bounds how long an upload goes on after its broker has stopped leading.
	leadershipCheckInterval = time.Minute
)

var errNoLongerLeads = errors.New("an upload was ended, because this broker no longer leads the partition or the topic is no longer tiered")

// whileLeading returns a context that ends once this broker no longer leads the partition, so that an upload does not outlast the
// second deletion of its objects. keeps I11
func (l leadership) whileLeading(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for timing.Sleep(ctx, leadershipCheckInterval) {
			if !l.leads() {
				cancel(errNoLongerLeads)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// awaitsLateObjects reports whether this broker has deleted the objects of an abandoned upload, and it is too early to do so again.
func (s segment) awaitsLateObjects() bool {
	return !s.firstDeleted.IsZero() && time.Since(s.firstDeleted) < lateArrivalWait
}

// checkDeleted returns an error unless the records of an abandoned upload are missing from the store. They cannot be counted,
// because they may have arrived without their manifest.
func (t *tier) checkDeleted(ctx context.Context, p namedPartition, s segment) error {
	err := t.store.Read(ctx, p.key(s.Segment, logSuffix), 0, []byte{0})
	if err == nil {
		return fmt.Errorf("the store still has an abandoned upload of offsets %d to %d: try again in five minutes", s.Base, s.End-1)
	}
	if objectstore.Damaged(err) {
		return nil
	}
	return unreadable(s.Segment, err)
}

// setFirstDeleted begins the wait for the late objects of an abandoned upload.
func (c *catalog) setFirstDeleted(id namedPartition, segmentID [16]byte) {
	c.lock()
	defer c.unlock()
	segments := c.partition(id).segments
	if s, known := segments[segmentID]; known {
		s.firstDeleted = time.Now()
		segments[segmentID] = s
	}
}
