package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A gradedFault slows nodes down. It is harmless at a severity of 1, and makes writes wait for over a second from severe on.
type gradedFault struct {
	name  string
	begin func(c *cluster, severity int, nodes ...int32) (repair func())
}

const harmless, severe, nearlyDead = 1, 10, 20

var gradedFaults = []gradedFault{
	{"slow writes", func(c *cluster, severity int, nodes ...int32) func() {
		return c.delayWrites(time.Duration(severity)*15*time.Millisecond, nodes...)
	}},
	{"a slow link", func(c *cluster, severity int, nodes ...int32) func() {
		c.net.limitBandwidth(500_000/severity, nodes...)
		return func() { c.net.limitBandwidth(0) }
	}},
	{"freezes", func(c *cluster, severity int, nodes ...int32) func() {
		return repeat(200*time.Millisecond, func() {
			for _, id := range nodes {
				defer c.net.isolate(id)()
			}
			time.Sleep(time.Duration(severity) * 120 * time.Millisecond)
		})
	}},
	// TCP needs longer to recover a large response than a ping.
	{"packet loss", func(c *cluster, severity int, nodes ...int32) func() {
		random := rand.New(rand.NewPCG(c.net.seed, 0))
		return repeat(10*time.Millisecond, func() {
			defer c.net.hold(func(p packet) bool {
				betweenNodes := p.from != clientHost && p.to != clientHost
				return betweenNodes && len(p.data) > 1500 && (slices.Contains(nodes, p.from) || slices.Contains(nodes, p.to))
			})()
			time.Sleep(time.Duration(severity*(80+random.IntN(60))) * time.Millisecond)
		})
	}},
}

// steadyWrites sends 5 kB to each leader ten times a second, however long earlier writes wait.
type steadyWrites struct {
	stop func()
	// late counts the writes that have failed or taken over a second, and lastLate is when the last of them was sent.
	late     atomic.Int32
	lastLate atomic.Int64
}

func (c *cluster) startSteadyWrites() *steadyWrites {
	w, value := new(steadyWrites), strings.Repeat("x", 5000)
	var running sync.WaitGroup
	stop := repeat(100*time.Millisecond, func() {
		for _, topic := range stallTopics {
			running.Go(func() {
				sent := time.Now()
				if _, err := c.produce(c.leader(topic), topic, plain, value); err != nil || time.Since(sent) > time.Second {
					w.late.Add(1)
					w.lastLate.Store(max(w.lastLate.Load(), sent.UnixNano()))
				}
			})
		}
	})
	w.stop = func() {
		stop()
		running.Wait()
	}
	time.Sleep(2*time.Second + time.Duration(c.random.IntN(500))*time.Millisecond)
	return w
}

// eachGradedFault lets consecutive seeds go through the faults.
func eachGradedFault(t *testing.T, rounds uint64, test func(*cluster, gradedFault)) {
	count := uint64(len(gradedFaults))
	simulateSeeds(t, seeds.Plan{Default: 1, CI: rounds * count, Long: 10 * rounds * count}, nil, func(c *cluster) {
		guardtest.Expect(c.t, guardtest.Unresponsive...)
		c.launchForStalls()
		fault := gradedFaults[c.net.seed%count]
		c.t.Log("the fault:", fault.name)
		test(c, fault)
	})
}

// The fault is harmless at first. keeps fitness I4
func TestASlowNodeIsLeftOutOnceWritesWait(t *testing.T) {
	eachGradedFault(t, 2, func(c *cluster, fault gradedFault) {
		slow, healthy := othersThan(c.controller())
		writes := c.startSteadyWrites()
		defer writes.stop()
		repair := fault.begin(c, harmless, slow)
		time.Sleep(4 * time.Second)
		if repair(); guardtest.Fired(c.t, guard.Unfit) > 0 || writes.late.Load() > 0 {
			c.t.Fatalf("a verdict or %d late writes for a harmless fault", writes.late.Load())
		}

		severity, began := severe+c.random.IntN(nearlyDead-severe+1), time.Now()
		defer fault.begin(c, severity, slow)()
		for ; time.Since(began) < 10*time.Second; time.Sleep(100 * time.Millisecond) {
			if c.image().IsUnfit(healthy) || c.image().IsUnfit(6-slow-healthy) {
				c.t.Fatal("a verdict on a healthy broker at severity", severity)
			}
		}
		writes.stop()
		if last := time.Unix(0, writes.lastLate.Load()).Sub(began); writes.late.Load() == 0 || last > stallMax {
			c.t.Errorf("at severity %d, %d writes were late, the last after %v", severity, writes.late.Load(), last)
		}
	})
}

// The producer gets its answers at once, but the leader's link cannot pass all records on. keeps fitness I7
func TestAVerdictOnASlowLeaderLosesNoRecordWithAcksOne(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 20}, nil, func(c *cluster) {
		guardtest.Expect(c.t, guardtest.Unresponsive...)
		c.launchForStalls()
		slow, _ := othersThan(c.controller())
		topic, acknowledged := stallTopics[slow-1], map[int64]string{}
		writes := c.startSteadyWrites()
		defer writes.stop()
		stop := repeat(100*time.Millisecond, func() {
			value := fmt.Sprint(len(acknowledged), strings.Repeat("x", 100))
			if offset, err := c.produce(c.leader(topic), topic, acksOne, value); err == nil {
				acknowledged[offset] = value
			}
		})
		defer stop()
		c.net.limitBandwidth(30_000+c.random.IntN(30_000), slow)
		c.awaitWithin(5*stallMax, "the slow leader is replaced", func() bool { return c.image().IsUnfit(slow) && c.leader(topic) != slow })
		c.net.limitBandwidth(0)
		stop()
		writes.stop()
		for _, r := range c.converged(topic) {
			if acknowledged[r.offset] == r.value {
				delete(acknowledged, r.offset)
			}
		}
		if len(acknowledged) > 0 {
			c.t.Errorf("SAFETY: %d records are lost", len(acknowledged))
		}
	})
}

// keeps fitness I4
func TestNodesThatAreEquallySlowGetNoVerdict(t *testing.T) {
	eachGradedFault(t, 1, func(c *cluster, fault gradedFault) {
		writes := c.startSteadyWrites()
		defer writes.stop()
		repair := fault.begin(c, severe, c.ids()...)
		time.Sleep(10 * time.Second)
		repair()
		if writes.stop(); guardtest.Fired(c.t, guard.Unfit) > 0 || writes.late.Load() == 0 {
			c.t.Errorf("%d verdicts, and %d late writes", guardtest.Fired(c.t, guard.Unfit), writes.late.Load())
		}
	})
}

func TestStatusNamesABusyBrokerThatWritesWaitFor(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		busy, asked := othersThan(c.controller())
		const hot = "replayed"
		c.must(c.create(hot, []int32{busy}))
		// A simulated socket takes a whole response at once, and no kernel says when it was sent. So the responses are small.
		c.must(errorOf(c.produce(busy, hot, plain, strings.Repeat("x", 20<<10))))
		defer c.startSteadyWrites().stop()
		c.net.limitBandwidth(400_000, c.ids()...)
		for range 12 {
			defer repeat(time.Millisecond, func() { c.must(errorOf(c.fetch(busy, hot, 0, nil))) })()
		}
		time.Sleep(10 * time.Second)
		s := c.status(asked)
		text := fmt.Sprint(s.Findings)
		if !names(findings.SlowWrites, busy)(s) || !strings.Contains(text, "does more work than its peers") {
			t.Error("the findings are", text)
		}
		c.net.limitBandwidth(0)
	})
}

func TestAnUnfitBrokerEndsASlowUploadOnlyIfItLeadsNothing(t *testing.T) {
	for _, leads := range []bool{false, true} {
		simulate(t, 1, func(c *cluster) {
			c.launchForStalls()
			topic := stallTopics[0]
			if leads {
				topic = "alone"
				c.must(c.create(topic, []int32{1}))
			}
			defer c.cutBrokerPort(1)()
			c.net.limitBandwidth(50_000, clientHost)
			began := time.Now()
			_, err := c.produce(1, topic, plain, strings.Repeat("x", 200_000))
			if took := time.Since(began); (err == nil) != leads || (took > time.Second) != leads {
				t.Errorf("leading %v, the write took %v: %v", leads, took, err)
			}
		})
	}
}

// keeps fitness I6
func TestAFaultGetsItsVerdictAfterTwoShortOnes(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		for _, id := range c.ids() {
			repair := c.cutBrokerPort(id)
			time.Sleep(time.Second)
			repair()
			c.await("it leads again", func() bool { return c.healthy() && c.leader(stallTopics[id-1]) == id })
		}
	})
}

// One write is in flight at a time, so no follower is ever late. Only a producer that never rests has a queue.
func TestASlowDiskWithoutFsyncGetsAVerdictIfItLimitsAProducer(t *testing.T) {
	for pause, want := range map[time.Duration]bool{time.Millisecond: true, 300 * time.Millisecond: false} {
		for _, leads := range []bool{true, false} {
			simulate(t, 1, func(c *cluster) {
				c.launchForStalls(fsyncOff)
				slow, leader := othersThan(c.controller())
				if leads {
					leader = slow
				}
				topic := stallTopics[leader-1]
				c.must(errorOf(c.produce(leader, topic, plain, "x")))
				defer c.slowDown(750*time.Millisecond, slow)()
				defer c.delayWrites(50*time.Millisecond, slow)()
				var refused error
				for began := time.Now(); time.Since(began) < stallMax && refused == nil; time.Sleep(pause) {
					refused = errorOf(c.produce(leader, topic, plain, "x"))
				}
				if unfit := c.image().IsUnfit(slow); unfit != want {
					t.Errorf("with pauses of %v, and leading %v, it is unfit: %v (%v)", pause, leads, unfit, refused)
				}
			})
		}
	}
}
