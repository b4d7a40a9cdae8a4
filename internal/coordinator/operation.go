package coordinator

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/invariants"
)

// An operation is an event of a machine whose reply somebody waits for. It can be put again and again, one after the other.
type operation[M machine, T any] struct {
	event[M]
	ask   func(m M, now time.Time, reply func(T)) effect
	reply func(T)
	// aside: the event happens on a goroutine of its own, which ends with it: for what needs much stack. A connection's goroutine would
	// keep as much of it as it ever needed, and there are thousands that wait.
	aside  bool
	shard  *shard[M]
	done   chan struct{} // of capacity 1: the reply is there, or code
	answer T
	code   *kerr.Error
}

// newOperation makes an operation. ask has reply called once, by this event or a later one, always while the machine is in use.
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

// put lets the operation happen on the shard of a partition, and returns the reply once all records before it are committed. When ctx
// ends first, the reply is lost, and with it what the operation holds: it cannot be put again, and whoever passes a ctx that ends must
// not decide on views of a request's buffer. The error is one of the coordinator's own: loading, not here, not written.
func (q *operation[M, T]) put(ctx context.Context, c *shards[M], partition int32) (answer T, code *kerr.Error) {
	if code := q.begin(c, partition); code != nil {
		return answer, code
	}
	return q.wait(ctx)
}

// begin and wait are the two halves of put.
func (q *operation[M, T]) begin(c *shards[M], partition int32) *kerr.Error {
	s, code := c.shard(partition)
	if code != nil {
		return code
	}
	var none T
	q.shard, q.answer, q.code = s, none, nil
	if q.aside {
		go s.do(&q.event)
	} else {
		s.do(&q.event)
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

// result is the reply once done has told, or if it has not, that nobody waits for it any more.
func (q *operation[M, T]) result(done bool) (answer T, code *kerr.Error) {
	if !done {
		return answer, kerr.RequestTimedOut
	}
	return q.answer, q.code
}

// finish lets the one who waits go on.
func (q *operation[M, T]) finish(err error) {
	if err != nil {
		q.code = coordinatorCode(err)
	}
	q.done <- struct{}{}
}

// execute puts an operation once.
func execute[M machine, T any](ctx context.Context, c *shards[M], partition int32, ask func(m M, now time.Time, reply func(T)) effect) (T, *kerr.Error) {
	return newOperation(ask).put(ctx, c, partition)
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
	var asked []*operation[M, []T] // all at once, since each waits for its followers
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
