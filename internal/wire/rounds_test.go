package wire

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func newRounds(t testing.TB) *rounds {
	r := &rounds{}
	t.Cleanup(func() {
		if err := r.poller.close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

func (r *rounds) waiting() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.next)
}

func TestRoundWaitsForAnUnstartedTurn(t *testing.T) {
	r, size := newRounds(t), backlogPerCPU*runtime.GOMAXPROCS(0)
	r.unstarted.Add(1) // its thread is suspended
	var members sync.WaitGroup
	var started atomic.Int32
	for range size {
		members.Go(func() {
			if err := r.join(&turn{}); err != nil {
				t.Error(err)
			}
			started.Add(1)
		})
	}
	for r.waiting() < size && started.Load() == 0 {
		runtime.Gosched()
	}
	if n := started.Load(); n > 0 {
		t.Errorf("%d turns started ahead of the previous round", n)
	}
	r.unstarted.Done()
	members.Wait()

	r.turns.Store(1)
	for range backlogRounds {
		if !r.required(0) {
			t.Fatal("a request may pass the backlog")
		}
		if err := r.join(&turn{}); err != nil {
			t.Fatal(err)
		}
	}
	if r.required(0) {
		t.Error("requests join rounds after the backlog has gone")
	}
}

func TestOnlyABusyServerLooksForABacklog(t *testing.T) {
	for gap, want := range map[time.Duration]int{turnShared / 2: 10, 2 * turnShared: 0} {
		r, probes := newRounds(t), 0
		for n := range 10 * probeTurns {
			if r.turns.Add(1); r.required(time.Duration(n) * gap) {
				probes++
			}
		}
		if probes != want {
			t.Errorf("a turn every %v: %d probes, want %d", gap, probes, want)
		}
	}
}

func TestConcurrentRoundsAdmitEveryMember(t *testing.T) {
	const connections, turns = 50, 200
	r := newRounds(t)
	var members sync.WaitGroup
	for range connections {
		members.Go(func() {
			var own turn
			for range turns {
				if err := r.join(&own); err != nil {
					t.Error(err)
				}
				own.start = time.Duration(r.turns.Add(1))
			}
		})
	}
	if members.Wait(); r.turns.Load() != connections*turns || r.waiting() != 0 {
		t.Errorf("%d turns, and %d connections still wait", r.turns.Load(), r.waiting())
	}
}

// BenchmarkRounds gives the requests a second that one server's rounds admit. On one core, all of that work counts as serial.
func BenchmarkRounds(b *testing.B) {
	for _, connections := range []int{1, 64, 1024} {
		b.Run(fmt.Sprint("connections=", connections), func(b *testing.B) {
			r := newRounds(b)
			var members sync.WaitGroup
			for range connections {
				members.Go(func() {
					for own := (turn{}); own.start < time.Duration(b.N); own.start = time.Duration(r.turns.Add(1)) {
						if err := r.join(&own); err != nil {
							b.Error(err)
						}
					}
				})
			}
			members.Wait()
			b.ReportMetric(float64(r.turns.Load())/b.Elapsed().Seconds(), "requests/s")
		})
	}
}
