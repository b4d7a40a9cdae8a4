//go:build invariants

package lock

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
)

// Each goroutine holds the lock for a simulated second. With sync.RWMutex this test would never end.
func TestClockAdvancesWhileWaiting(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("needs the simulated locks; .ci/release-locks runs it again with them")
	}
	synctest.Test(t, func(t *testing.T) {
		var m RWMutex
		var wg sync.WaitGroup
		began := time.Now()
		kinds := "WRRWR"
		lockedAt := make([]int, len(kinds))
		for i, kind := range kinds {
			lock, unlock := m.Lock, m.Unlock
			if kind == 'R' {
				lock, unlock = m.RLock, m.RUnlock
			}
			wg.Go(func() {
				lock()
				defer unlock()
				lockedAt[i] = int(time.Since(began) / time.Second)
				time.Sleep(time.Second)
			})
			synctest.Wait()
		}
		if m.TryLock() {
			t.Error("TryLock took a held lock")
		}
		wg.Wait()
		if want := []int{0, 1, 1, 2, 3}; !slices.Equal(lockedAt, want) {
			t.Errorf("locked at seconds %v, want %v", lockedAt, want)
		}
		if !m.TryLock() {
			t.Error("TryLock refused a free lock")
		}
	})
}
