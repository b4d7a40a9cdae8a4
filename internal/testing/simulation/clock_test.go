package simulation

import (
	"context"
	"flag"
	"fmt"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// testing/synctest has one clock, without a monotonic reading. .ci/clock-overlay writes
// a package time that gives the simulated clock one, and adds wallOffset to its wall reading.
//
//go:linkname wallOffset time.wallOffset
var wallOffset func() time.Duration

// goroutineLabels identifies the profiler labels of the calling goroutine, which the goroutines that it starts inherit.
//
//go:linkname goroutineLabels runtime/pprof.runtime_getProfLabel
func goroutineLabels() unsafe.Pointer

// hostOfLabels maps the result of goroutineLabels to the *host on which the goroutine runs.
var hostOfLabels sync.Map

func TestMain(m *testing.M) {
	flag.Parse()
	if *clockSteps {
		wallOffset = offsetOfThisHost
	}
	debug.SetGCPercent(400) // the simulation makes much garbage, and keeps little
	m.Run()
}

func offsetOfThisHost() time.Duration {
	if h, ok := hostOfLabels.Load(goroutineLabels()); ok {
		return time.Duration(h.(*host).clockOffset.Load())
	}
	return 0
}

// useClockOf gives the calling goroutine, and those that it starts, the wall clock of h.
func (c *cluster) useClockOf(h *host) {
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("node", h.properties["node.id"])))
	labels := goroutineLabels()
	hostOfLabels.Store(labels, h)
	c.t.Cleanup(func() { hostOfLabels.Delete(labels) })
}

// stepClock sets the wall clock of a host wrong by 10 s to 27 min. Two clocks thus differ by less than an hour,
// from which a broker refuses timestamps (message.timestamp.after.max.ms).
func (s *schedule) stepClock(id int32) {
	guardtest.Expect(s.t, guard.ClockAhead)
	offset := []time.Duration{10 * time.Second, 100 * time.Second, 27 * time.Minute}[s.random.IntN(3)]
	if s.random.IntN(2) == 0 {
		offset = -offset
	}
	s.log.Info("SIMULATION: step the wall clock", "node", id, "offset", offset)
	s.hosts[id].clockOffset.Store(int64(offset))
}

// quietClockSteps checks that steps alone elect nobody, fence nobody and shrink no ISR.
func (s *schedule) quietClockSteps() {
	if now := time.Now(); now == now.Round(0) {
		s.t.Fatal("the simulated clock has no monotonic reading: run make test SUITE=clocks")
	}
	s.heal()
	time.Sleep(6 * time.Second) // preferred leaders are back
	s.heal()
	epochs := func() map[string]int32 {
		all := map[string]int32{"quorum": int32(s.node(1).Quorum().Epoch)}
		for t := range s.image().Topics() {
			all[fmt.Sprint(t.Name, "/", t.ID)] = partitionEpochs(t)
		}
		return all
	}
	before := epochs()
	for _, id := range []int32{s.controller(), s.target(), s.anyNode()} {
		s.stepClock(id)
		time.Sleep(2 * time.Second)
	}
	for name, after := range epochs() { // restores create and delete topics meanwhile; a new one begins at 0
		if after != before[name] {
			s.t.Fatalf("LIVENESS: steps of wall clocks changed the epochs of %s from %d to %d", name, before[name], after)
		}
	}
	s.expectService(-1)
}

func partitionEpochs(t *metadata.Topic) (sum int32) {
	for _, p := range t.Partitions {
		sum += p.ISREpoch()
	}
	return sum
}
