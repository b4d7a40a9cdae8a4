package memory

import (
	"context"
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

// keeps I9
func TestAStopEndsTheWaitForAHugeBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns batchTurns
		collections := 0
		noRoom := func(int) bool { collections++; return false }
		defer runtime.KeepAlive(turns.allocate(1<<20, noRoom))
		stop, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		end, began := turns.hurryAfter(stop), time.Now()
		if turns.allocate(1<<20, noRoom); time.Since(began) > 5*time.Second+turnInterval || collections > 20 {
			t.Errorf("waited %v, with %d collections", time.Since(began), collections)
		}
		end()
		began = time.Now()
		if turns.allocate(1<<20, noRoom); time.Since(began) != turnWaitMax {
			t.Errorf("after the stop, the reader of another node waited %v", time.Since(began))
		}
	})
}
