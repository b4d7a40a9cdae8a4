package memory

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// keeps I9
func TestAHugeBatchWaitsOnlyForOthersAndWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns batchTurns
		var held [][]byte
		expect := func(when string, want time.Duration, hasRoom func(int) bool) {
			began := time.Now()
			b := turns.allocate(1<<20, hasRoom)
			held = append(held, b)
			if waited := time.Since(began); waited != want {
				t.Errorf("%s: waited %v, want %v", when, waited, want)
			}
		}
		expect("alone", 0, func(int) bool { return false })
		expect("with room", 0, func(int) bool { return true })
		expect("behind readers that stall", turnWaitMax, func(int) bool { return false })

		end := time.Now().Add(time.Second)
		expect("behind readers that end", time.Second, func(int) bool {
			if !time.Now().Before(end) {
				clear(held)
				runtime.GC()
			}
			return false
		})
	})
}
