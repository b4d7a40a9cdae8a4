package lock

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersWhoWaitTogetherShareTheNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds, runs, failure := NewRounds(), 0, errors.New("failed")
		refresh := func(context.Context) error {
			time.Sleep(time.Second)
			if runs++; runs == 2 {
				return failure
			}
			return nil
		}
		var callers sync.WaitGroup
		results := make(chan error, 10)
		for range cap(results) {
			callers.Go(func() { results <- rounds.Run(t.Context(), refresh) })
			synctest.Wait()
		}
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := rounds.Run(impatient, refresh); !errors.Is(err, ErrBusy) {
			t.Errorf("a caller without time got %v", err)
		}
		callers.Wait()
		close(results)
		failed := 0
		for err := range results {
			if err != nil {
				failed++
			}
		}
		// The first round began too early for the others, and the second failed only for its own caller.
		if runs != 3 || failed != 1 {
			t.Errorf("%d rounds ran and %d callers failed, want 3 and 1", runs, failed)
		}
	})
}
