package client

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// groupsPerRequest bounds the groups that one request asks about, and with them the size of its response.
const groupsPerRequest = 250

// Answers hold a result or an error for each group that was asked about.
type Answers[T any] map[string]answer[T]

type answer[T any] struct {
	value T
	err   error
}

// Of returns the answer about a group. A group that its coordinator has left out does not exist.
func (a Answers[T]) Of(id string) (T, error) {
	found, ok := a[id]
	if !ok {
		return found.value, BrokerError(kerr.GroupIDNotFound.Code, nil)
	}
	return found.value, found.err
}

func (a Answers[T]) set(id string, value T, err error) { a[id] = answer[T]{value, err} }

func (a Answers[T]) fail(id string, err error) { a[id] = answer[T]{err: err} }

// lacking returns the groups that have no answer.
func (a Answers[T]) lacking(ids []string) (rest []string) {
	for _, id := range ids {
		if _, ok := a[id]; !ok {
			rest = append(rest, id)
		}
	}
	return rest
}

// askCoordinators is askInBatches for requests that franz-go routes by group. It fails a whole request if it finds no coordinator for
// one group, so such groups get that error, and the others are asked again.
func askCoordinators[T any](ctx context.Context, a *Admin, ids []string, ask func(ids []string, answers Answers[T]) error) Answers[T] {
	return askInBatches(ids, func(batch []string, answers Answers[T]) error {
		batch = answers.lacking(batch)
		if len(batch) == 0 {
			return nil
		}
		err := ask(batch, answers)
		_, timedOut := errors.AsType[*TimeoutError](err)
		if len(ids) == 1 || (!timedOut && !IsDenied(err)) {
			return err
		}
		lookup, cancel := context.WithTimeout(ctx, a.RequestTimeout())
		defer cancel()
		rest := answers.lacking(ids)
		coordinators := Once(a.Client).FindCoordinators(lookup, "findCoordinator", rest)
		for _, id := range rest {
			if _, cause := coordinators.Of(id); IsDenied(cause) {
				answers.fail(id, cause)
			} else if timedOut && cause != nil {
				answers.fail(id, err)
			}
		}
		others := answers.lacking(batch)
		if len(others) == 0 {
			return nil
		}
		if len(answers.lacking(ids)) == len(rest) {
			return err
		}
		return ask(others, answers)
	})
}

// askInBatches calls ask for some groups at a time. Each group without an answer gets the error of ask, and after
// that nothing more is asked, since every further batch could wait as long.
func askInBatches[T any](ids []string, ask func(ids []string, answers Answers[T]) error) Answers[T] {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	answers := make(Answers[T], len(ids))
	for batch := range slices.Chunk(ids, groupsPerRequest) {
		if err := ask(batch, answers); err != nil {
			for _, id := range answers.lacking(ids) {
				answers.fail(id, err)
			}
			break
		}
	}
	return answers
}
