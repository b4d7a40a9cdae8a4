package auth

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestCredentialCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache CredentialCache[int]
		fetches, down := 0, errors.New("down")
		for i, step := range []struct {
			after  time.Duration
			issuer error
			want   int
		}{{0, nil, 1}, {79, nil, 1}, {2, nil, 2}, {90, down, 2}, {11, down, 0}, {0, nil, 0}, {1, nil, 5}} {
			time.Sleep(step.after * time.Second)
			got, err := cache.Get(t.Context(), func() (int, time.Time, error) {
				fetches++
				return fetches, time.Now().Add(100 * time.Second), step.issuer
			})
			if got != step.want || (err != nil) != (got == 0) {
				t.Errorf("step %d: %d, %v; want %d", i, got, err, step.want)
			}
		}
	})
}
