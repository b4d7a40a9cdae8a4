package coordinator

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/replica"
)

// A position is an offset in a partition's log, as the leader of one epoch saw it.
type position struct {
	partition *replica.Partition
	epoch     replica.Epoch
	end       replica.Offset
}

// committed reports whether a coordinator may answer from the records below the position.
func (p position) committed() (bool, error) {
	if p.partition.MayBeReplaced() {
		return false, kerr.NotCoordinator // another broker may have newer state
	}
	ok, err := p.partition.Committed(p.epoch, p.end)
	if err != nil {
		return false, appendError(err)
	}
	if !ok && p.partition.UnderMinISR() { // a wait would only delay the parts of a request that go to other shards
		return false, kerr.CoordinatorNotAvailable
	}
	return ok, nil
}

func (p position) await(ctx context.Context) error {
	return p.partition.AwaitCommitWhileCurrent(ctx, p.epoch, p.end)
}

// A commitQueue holds replies until the high watermark passes the records that they depend on, while the shard goes on with
// later events. Each reply has a caller that waits for it, which bounds the queue.
type commitQueue struct {
	timeout time.Duration
	work    *sync.WaitGroup

	// mu guards waiting. A goroutine runs for as long as it is not empty.
	mu      lock.Mutex
	waiting []heldReplies
}

type heldReplies struct {
	until        position
	deadline     time.Time
	slowDeadline time.Time // see slowFsyncsTimeout
	replies      []finisher
}

func (q *commitQueue) add(ctx context.Context, until position, replies []finisher) {
	now := time.Now()
	held := heldReplies{until, now.Add(q.timeout), now.Add(slowFsyncsTimeout), replies}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting = append(q.waiting, held); len(q.waiting) == 1 {
		q.work.Go(func() {
			for more := true; more; held, more = q.next() {
				held.release(ctx)
			}
		})
	}
}

// next drops the first entry and returns the one after it.
func (q *commitQueue) next() (heldReplies, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting[0] = heldReplies{}
	if q.waiting = q.waiting[1:]; len(q.waiting) == 0 {
		return heldReplies{}, false
	}
	return q.waiting[0], true
}

// release waits and finishes the replies. After a timeout the records stay in the log and may still be committed.
func (h heldReplies) release(ctx context.Context) {
	err := h.awaitUntil(ctx, h.deadline)
	if errors.Is(err, context.DeadlineExceeded) && h.until.partition.FsyncsSlowly() {
		err = h.awaitUntil(ctx, h.slowDeadline)
	}
	if err != nil {
		err = appendError(err)
	}
	finishAll(h.replies, err)
}

// slowFsyncsTimeout is the least commit timeout while fsyncs are slow. The default does not allow for them, and a retry would be just as
// slow, so no commit would ever succeed. It is below the clients' default request timeout.
const slowFsyncsTimeout = 25 * time.Second

func (h heldReplies) awaitUntil(ctx context.Context, deadline time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return h.until.await(ctx)
}

func finishAll(replies []finisher, err error) {
	for _, r := range replies {
		r.finish(err)
	}
}
