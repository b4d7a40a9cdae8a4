package coordinator

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/invariants"
)

// An operation is an event whose caller waits for a reply. It can be reused once the previous run has finished.
type operation[M machine, T any] struct {
	event[M]
	ask   func(m M, now time.Time, reply func(T)) effect
	reply func(T)
	// ownGoroutine runs the event on a short-lived goroutine, for events that need a deep stack. A connection's goroutine
	// would keep the largest stack that it ever needed, and thousands of them may be waiting.
	ownGoroutine bool
	shard        *shard[M]
	done         chan struct{} // has capacity 1; signalled when answer or code is set
	answer       T
	code         *kerr.Error
}

// newOperation returns an operation that runs ask. The state machine must call reply exactly once, during this event or a later one.
func newOperation[M machine, T any](ask func(m M, now time.Time, reply func(T)) effect) *operation[M, T] {
	q := &operation[M, T]{ask: ask, done: make(chan struct{}, 1)}
	q.decide = func(m M, now time.Time) effect { return q.ask(m, now, q.reply) }
	if invariants.Enabled {
		q.decide = q.decideChecked
	}
	q.refuse = q.finish
	q.reply = func(t T) {
		if invariants.Enabled {
			invariants.Check(q.shard.unanswered[q], "group I3, txn I5: a reply is called twice")
			delete(q.shard.unanswered, q)
		}
		q.answer = t
		q.shard.release(q)
	}
	return q
}

// decideChecked notes that the machine owes a reply.
func (q *operation[M, T]) decideChecked(m M, now time.Time) effect {
	if q.shard.unanswered == nil {
		q.shard.unanswered = map[finisher]bool{}
	}
	q.shard.unanswered[q] = true
	e := q.ask(m, now, q.reply)
	invariants.Check(len(e.records) == 0 || q.shard.unanswered[q], "group I4, txn I5: a reply is called before its records are appended")
	return e
}

// run runs the operation on the shard of a partition, and returns the reply once all earlier records are committed.
// If ctx ends first, the reply is lost and the operation must not be reused. The event may then still run, so a caller whose
// ctx can end must not let it read views of a request buffer.
// An error comes from the runtime, not the state machine: the shard is loading, is not led here, or could not append.
func (q *operation[M, T]) run(ctx context.Context, c *shards[M], partition int32) (answer T, code *kerr.Error) {
	if code := q.begin(c, partition); code != nil {
		return answer, code
	}
	return q.wait(ctx)
}

// begin and wait are the two halves of run.
func (q *operation[M, T]) begin(c *shards[M], partition int32) *kerr.Error {
	s, code := c.shard(partition)
	if code != nil {
		return code
	}
	var none T
	q.shard = s
	q.answer = none
	q.code = nil
	if q.ownGoroutine {
		go s.enqueue(&q.event)
	} else {
		s.enqueue(&q.event)
	}
	return nil
}

func (q *operation[M, T]) wait(ctx context.Context) (answer T, code *kerr.Error) {
	select {
	case <-q.done:
	default:
		select {
		case <-q.done:
		case <-ctx.Done():
			return q.result(false)
		}
	}
	return q.result(true)
}

// result returns the reply if the caller has received from q.done, and REQUEST_TIMED_OUT if it gave up.
func (q *operation[M, T]) result(done bool) (answer T, code *kerr.Error) {
	if !done {
		return answer, kerr.RequestTimedOut
	}
	return q.answer, q.code
}

// finish wakes the caller that waits for the reply.
func (q *operation[M, T]) finish(err error) {
	if err != nil {
		q.code = coordinatorCode(err)
	}
	q.done <- struct{}{}
}

// execute creates an operation and runs it once.
func execute[M machine, T any](
	ctx context.Context, c *shards[M], partition int32, ask func(m M, now time.Time, reply func(T)) effect,
) (T, *kerr.Error) {
	return newOperation(ask).run(ctx, c, partition)
}

// query runs a read-only function on the state machine of a partition.
func query[M machine, T any](c *shards[M], partition int32, read func(m M, now time.Time) T) (T, *kerr.Error) {
	return execute(context.Background(), c, partition, func(m M, now time.Time, reply func(T)) effect {
		reply(read(m, now))
		return effect{}
	})
}

// queryComplete is peekAll for a caller that must miss nothing. A partition that answers NOT_COORDINATOR may have no other
// leader yet, so it is an error, and so is one whose records are not committed before ctx ends.
func queryComplete[M machine, T any](ctx context.Context, c *shards[M], read func(m M, now time.Time) []T) (all []T, _ *kerr.Error) {
	var asked []*operation[M, []T] // started together, since each waits for its followers
	for _, s := range c.all() {
		q := newOperation(func(m M, now time.Time, reply func([]T)) effect {
			reply(read(m, now))
			return effect{}
		})
		if err := q.begin(c, s.partition); err != nil {
			return nil, err
		}
		asked = append(asked, q)
	}
	for _, q := range asked {
		some, err := q.wait(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}
