package wire

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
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
	for _, nc := range []net.Conn{a, b} { // the next request shows that the client has read its response
		sendBytes(t, nc, frame(metadata("t"), 1))
		readFrame(t, nc)
	}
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
	budget := memory.NewBudget(3 << 20)
	_, address, _ := serve(t, echoAPIs, Limits{Memory: budget})
	nc := dial(t, address)
	sendBytes(t, nc, frame(metadata(slices.Repeat([]string{"t"}, 5000)...), 1))
	if _, err := nc.Read(make([]byte, 1)); err == nil || budget.Responses.Stats().Refusals != 1 {
		t.Errorf("%v, with %+v", err, budget.Responses.Stats())
	}
}

func onlyConn(s *Server) *Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))[0]
}

// keeps I10
func TestAStalledClientGivesUpItsMemory(t *testing.T) {
	guardtest.Require(t, guard.SlowClient)
	budget, large := roomForOne(), largeFrame()
	s, address, _ := serve(t, echoAPIs, Limits{Memory: budget})
	sendBytes(t, dial(t, address), large[:freeFrameBytes])
	spinUntil(t, "memory is held", func() bool { return budget.Requests.Stats().Used > 0 })
	holder := onlyConn(s)
	if holder.starvesOthers(reading, time.Hour) {
		t.Error("a client is cut although nobody waits")
	}

	other := dial(t, address)
	go sendBytes(t, other, large)
	spinUntil(t, "the stalled client is closed", func() bool {
		holder.since.Store(int64(s.clock() - 2*memory.Patience))
		holder.inspect()
		return !holder.holdsMemory()
	})
	readFrame(t, other)
}

// keeps I10
func TestAClientThatKeepsSendingIsNotCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := roomForOne()
		s := NewServer(echoAPIs, Limits{Memory: budget}, guardtest.Logger(t))
		var clients sync.WaitGroup
		for range 2 {
			near, far := net.Pipe()
			c := newConn(s, Listener{}, near, remoteIP(near))
			go c.serve()
			clients.Go(func() {
				for part := range slices.Chunk(largeFrame(), 4000) {
					time.Sleep(memory.Patience - time.Second)
					c.inspect()
					sendBytes(t, far, part)
				}
				readFrame(t, far)
				must.Succeed(t, far.Close())
			})
		}
		clients.Wait()
		if budget.Requests.Stats().Waits == 0 {
			t.Error("nobody waited")
		}
	})
}

func TestALongPollHoldsNothingThatOthersWaitFor(t *testing.T) {
	budget := memory.NewBudget(16 << 20)
	s, _, _ := serve(t, echoAPIs, Limits{Memory: budget})
	poll := func() time.Duration {
		c := &Conn{server: s}
		c.request.Conn = c
		c.holdResponse(256 << 10)
		t.Cleanup(c.releaseRequest)
		return c.request.Poll(time.Minute)
	}
	for poll() == time.Minute {
		if used := budget.Responses.Stats().Used; used > 0 {
			t.Fatalf("long polls hold %d bytes of the responses", used)
		}
	}
	if used := budget.Fetches.Stats().Used; used < budget.Limit()/2 || budget.Responses.Scarce() {
		t.Errorf("polls got short at %d bytes, and the responses are %+v", used, budget.Responses.Stats())
	}
}

func TestAnEstimateRefusesNothing(t *testing.T) {
	handle := func(ctx context.Context, req *Request) Response {
		if err := req.ReserveAbout(1 << 40); err != nil {
			return Close(err)
		}
		return echo(ctx, req)
	}
	req := metadata("t")
	_, address, _ := serve(t, []API{{Key: req.Key(), Max: req.Version, Handle: handle}}, Limits{})
	nc := dial(t, address)
	sendBytes(t, nc, frame(req, 1))
	readFrame(t, nc)
}

func TestAProduceThatCannotFitReachesItsHandlerWithoutRecords(t *testing.T) {
	guardtest.Require(t, guard.MemoryRefusal)
	produce := func(version int16, bytes int) *kmsg.ProduceRequest {
		partition := kmsg.ProduceRequestTopicPartition{Partition: 7, Records: make([]byte, bytes)}
		partition.UnknownTags.Set(200, []byte("tag"))
		topic := kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{partition, partition}}
		return &kmsg.ProduceRequest{Version: version, Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic, topic}}
	}
	handle := func(_ context.Context, req *Request) Response {
		return Stream(req, &Body{Buf: fmt.Append(slices.Clone(req.Body), req.TooLarge)}, nil)
	}
	_, address, _ := serve(t, []API{{Key: produceKey, Max: 13, Handle: handle}}, Limits{Memory: memory.NewBudget(200_000)})
	nc := dial(t, address)
	for version := range int16(14) {
		sendBytes(t, nc, slices.Concat(frame(produce(version, 30_000), 1), frame(produce(version, 0), 2)))
		for _, tooLarge := range []bool{true, false} {
			if got, want := readFrame(t, nc), fmt.Append(produce(version, 0).AppendTo(nil), tooLarge); !bytes.HasSuffix(got, want) {
				t.Errorf("v%d: got %q, want %q", version, got, want)
			}
		}
	}
}

func TestTheStateOfAllConnectionsIsBounded(t *testing.T) {
	const each = 400 << 10
	budget := memory.NewBudget(64 << 20)
	server := &Server{limits: Limits{Memory: budget}}
	var granted []*Conn
	for range 1000 {
		if c := (&Conn{server: server}); c.ClaimState(each) {
			granted = append(granted, c)
		} else if !c.ClaimState(freeStateBytes) {
			t.Fatal("a small state was refused")
		}
	}
	if bytes := int64(len(granted) * each); bytes < budget.Limit()/2 || bytes > budget.Limit() {
		t.Errorf("%d bytes were granted", bytes)
	}
	for _, c := range granted {
		c.ClaimState(0)
	}
	if used := budget.Fetches.Stats().Used; used != 0 {
		t.Errorf("%d bytes stay claimed", used)
	}
}
