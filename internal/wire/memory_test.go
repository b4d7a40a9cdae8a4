package wire

import (
	"maps"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/security/tlsio"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func largeFrame() []byte {
	return frame(metadata(slices.Repeat([]string{strings.Repeat("x", 200)}, 500)...), 1)
}

// roomForOne returns a budget in which large frames take turns.
func roomForOne() *memory.Budget { return memory.NewBudget(1 << 30).WithRequests(100_000) }

func spinUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain until " + what)
		}
	}
}

func sendBytes(t *testing.T, nc net.Conn, p []byte) {
	if _, err := nc.Write(p); err != nil {
		t.Error(err)
	}
}

func TestLargeRequestsTakeTurnsAndSmallOnesPass(t *testing.T) {
	budget, large := roomForOne(), largeFrame()
	_, address, _ := serve(t, echoAPIs, Limits{Memory: budget})
	sendBytes(t, dial(t, address), large[:100]) // it holds nothing
	a, b, small := dial(t, address), dial(t, address), dial(t, address)
	sendBytes(t, a, large[:freeFrameBytes])
	sendBytes(t, b, large[:freeFrameBytes])
	spinUntil(t, "a request waits", budget.Requests.Scarce)
	sendBytes(t, small, frame(metadata(strings.Repeat("t", 30_000)), 1))
	readFrame(t, small)

	var clients sync.WaitGroup
	for _, nc := range []net.Conn{a, b} {
		clients.Go(func() { sendBytes(t, nc, slices.Concat(large[freeFrameBytes:], large)) })
		clients.Go(func() { readFrame(t, nc); readFrame(t, nc) })
	}
	clients.Wait()
	for _, pool := range budget.Pools() {
		spinUntil(t, "the memory is released", func() bool { return pool.Stats().Used == 0 })
	}
}

// keeps I9
func TestNodesDoNotWaitForMemory(t *testing.T) {
	_, address, _ := serve(t, echoAPIs, Limits{Memory: memory.NewBudget(0), IsNode: func(*Request) bool { return true }})
	nc := dial(t, address)
	sendBytes(t, nc, frame(metadata(slices.Repeat([]string{"topic"}, 30_000)...), 1))
	readFrame(t, nc)
}

func TestASmallRequestWithTooManyEntriesIsRefused(t *testing.T) {
	guardtest.Require(t, guard.MemoryRefusal)
	budget := memory.NewBudget(4 << 20)
	_, address, _ := serve(t, echoAPIs, Limits{Memory: budget})
	nc := dial(t, address)
	sendBytes(t, nc, frame(metadata(slices.Repeat([]string{"t"}, 5000)...), 1))
	if _, err := nc.Read(make([]byte, 1)); err == nil || budget.Responses.Stats().Refusals != 1 {
		t.Errorf("%v, with %+v", err, budget.Responses.Stats())
	}
}

// keeps I10
func TestASlowClientGivesUpItsMemory(t *testing.T) {
	guardtest.Require(t, guard.SlowClient)
	for name, clock := range map[string]func(*Conn) *atomic.Int64{
		"stalled":   func(c *Conn) *atomic.Int64 { return &c.since },
		"trickling": func(c *Conn) *atomic.Int64 { return &c.heldSince },
	} {
		t.Run(name, func(t *testing.T) {
			budget, large := roomForOne(), largeFrame()
			s, address, _ := serve(t, echoAPIs, Limits{Memory: budget})
			sendBytes(t, dial(t, address), large[:freeFrameBytes])
			spinUntil(t, "memory is held", func() bool { return budget.Requests.Stats().Used > 0 })
			s.mu.Lock()
			holder := slices.Collect(maps.Keys(s.conns))[0]
			s.mu.Unlock()

			other := dial(t, address)
			go sendBytes(t, other, large)
			spinUntil(t, "the slow client is closed", func() bool {
				holder.since.Store(int64(s.clock()))
				holder.heldSince.Store(int64(s.clock()))
				clock(holder).Add(int64(-2 * memory.HoldMax))
				holder.inspect()
				return !holder.holdsMemory()
			})
			readFrame(t, other)
		})
	}
}

func TestALongPollAndATLSBatchHoldNothingThatOthersWaitFor(t *testing.T) {
	budget := memory.NewBudget(16 << 20)
	s, _, _ := serve(t, echoAPIs, Limits{Memory: budget})
	open := func() *Conn {
		c := &Conn{server: s, stream: &net.TCPConn{}}
		c.request.Conn = c
		c.holdResponse(tlsio.BatchMax)
		t.Cleanup(c.releaseRequest)
		return c
	}
	large := &Body{size: 1 << 20}
	if first := open(); first.request.Poll(time.Minute) != time.Minute || first.tlsBatchBytes(large) != tlsio.BatchMax {
		t.Error("the first request gets no memory")
	}
	for open().request.Poll(time.Minute) == time.Minute {
		if used := budget.Responses.Stats().Used; used > 0 {
			t.Fatalf("long polls hold %d bytes of the responses", used)
		}
	}
	if got := open().tlsBatchBytes(large); got != tlsio.RecordMax || budget.Responses.Scarce() {
		t.Errorf("with a full pool, a TLS batch has %d bytes, and the responses are %+v", got, budget.Responses.Stats())
	}
}
