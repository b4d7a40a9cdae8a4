package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// peekWait is how long a read of several shards waits for their records to be committed.
const peekWait = time.Second

// A peek is a query that also has an answer if the shard's records are not committed in time. Reads of several shards use it,
// so that a partition without enough replicas does not hold up the others. keeps I9
type peek[M machine, T any] struct {
	op     *operation[M, T]
	latest chan T // of capacity 1: what the state machine answered
}

func startPeek[M machine, T any](c *shards[M], partition int32, read func(m M, now time.Time) T) peek[M, T] {
	latest := make(chan T, 1)
	op := newOperation(func(m M, now time.Time, reply func(T)) effect {
		answer := read(m, now)
		latest <- answer
		reply(answer)
		return effect{}
	})
	if err := op.begin(c, partition); err != nil {
		op.finish(err)
	}
	return peek[M, T]{op, latest}
}

// wait returns the answer once it is committed, or as it is when ctx has ended or the commit has failed. An error means that
// there is no answer: the shard is loading, or this broker may not be its leader.
func (p peek[M, T]) wait(ctx context.Context) (answer T, committed bool, err *kerr.Error) {
	select {
	case answer = <-p.latest:
		_, err = p.op.wait(ctx)
	case <-p.op.done:
		_, err = p.op.result(true)
		if len(p.latest) == 0 {
			return answer, false, err
		}
		answer = <-p.latest
	}
	switch err {
	case nil, kerr.RequestTimedOut, kerr.CoordinatorNotAvailable:
		return answer, err == nil, nil
	}
	var none T
	return none, false, err
}

// peekAll concatenates what read returns for each partition that this broker leads, whether it is committed or not.
func peekAll[M machine, T any](c *shards[M], read func(m M, now time.Time) []T) ([]T, *kerr.Error) {
	ctx, cancel := context.WithTimeout(context.Background(), peekWait)
	defer cancel()
	var all [][]T // joined at the end, because a growing list leaves four times its size in garbage
	for _, s := range c.all() {
		some, _, err := startPeek(c, s.partition, read).wait(ctx)
		switch {
		case err == nil:
			all = append(all, some)
		case err != kerr.NotCoordinator:
			return nil, err
		case s.hasFailed():
			return nil, kerr.CoordinatorNotAvailable // no other broker lists it
		default: // its new leader lists it
		}
	}
	return slices.Concat(all...), nil
}
