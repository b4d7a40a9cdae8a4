package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// keeps fitness I2
func TestNoVerdictWhileAllAreSlowOrBusy(t *testing.T) {
	between := func(c *cluster, least, most int) time.Duration {
		return time.Duration(least+c.random.IntN(most-least)) * time.Millisecond
	}
	for name, vary := range map[string]func(*cluster){
		"all disks are slow": func(c *cluster) {
			for _, id := range c.ids() {
				c.slowDown(between(c, 500, 3000), id)
			}
		},
		"each disk has hiccups": func(c *cluster) {
			id := 1 + c.random.Int32N(3)
			if first := slices.IndexFunc(c.ids(), func(id int32) bool { return c.hosts[id].delayed.Load() == 0 }); first >= 0 {
				defer c.slowDown(hung, c.ids()[first])() // until each has had one, hiccups in a row would be one node's fault
				time.Sleep(1400 * time.Millisecond)
				return
			}
			defer c.slowDown(hung, id)()
			time.Sleep(between(c, 300, 1400))
		},
		"the network is slow": func(c *cluster) { c.net.setRoundTrip(between(c, 200, 500)) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 20}, seeds.Bounds{metWait: seeds.AtLeast(0.8)}, func(c *cluster) {
				c.launchForStalls()
				before, load := c.image().Topic(stallTopics[0]), c.startStallLoad(1)
				defer load.stop()
				for range 20 {
					vary(c)
					time.Sleep(time.Second)
					if slices.ContainsFunc(c.ids(), c.image().IsUnfit) {
						c.t.Fatal("a needless verdict")
					}
				}
				if now := c.partition(before.Name); now.PartitionEpoch != before.Partitions[0].PartitionEpoch {
					c.t.Errorf("the partition has changed to %+v", now)
				}
				if count := guardtest.Fired(c.t, guard.SelfDemotion); count > 0 {
					c.t.Errorf("%d leaders have demoted themselves", count)
				}
				c.slowDown(0, c.ids()...)
				if load.stop(); load.gaps["transactions"] > time.Second {
					c.note(metWait)
				}
			})
		})
	}
}

// cutBrokerPort keeps the other brokers from a node, and waits for the verdict.
func (c *cluster) cutBrokerPort(node int32) (repair func()) {
	repair = sicknesses["no peer reaches its broker port"](c, node, 0)
	c.must(errorOf(c.produce(node, stallTopics[node-1], acksOne, "waits")))
	c.awaitWithin(stallMax, "the node is unfit", func() bool { return c.image().IsUnfit(node) })
	return repair
}

func TestAnUnfitBrokerKeepsWhatNeedsIt(t *testing.T) {
	guardtest.Require(t, guard.Handover)
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		c.must(c.create("alone", []int32{1}))
		c.must(c.create("pair", []int32{1, 2}))
		defer c.cutBrokerPort(1)()
		c.must(c.create("new", []int32{1, 2, 3}))
		time.Sleep(time.Second)
		for topic, isr := range map[string][]int32{"alone": {1}, "pair": {1, 2}, "new": {2, 3}, "led-by-3": {2, 3}} {
			if p := c.partition(topic); !slices.Equal(slices.Sorted(slices.Values(p.ISR)), isr) || (p.Leader == 1) != (topic == "alone") {
				t.Errorf("%s is %+v", topic, p)
			}
			c.must(errorOf(c.produce(c.leader(topic), topic, plain, "x")))
		}
		c.stop(3)
		c.awaitWithin(stallMax, "it completes the ISR", func() bool { return errorOf(c.produce(2, "new", plain, "y")) == nil })
	})
}

func TestAFollowerKeepsTheLagThatAnOperatorHasSet(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls("replica.lag.time.max.ms=20000")
		healthy := c.controller()
		sick := healthy%3 + 1
		defer c.slowDown(hung, sick)()
		began := time.Now()
		c.must(errorOf(c.produce(healthy, stallTopics[healthy-1], plain, "x")))
		if took, leader := time.Since(began), c.leader(stallTopics[sick-1]); took < 19*time.Second || leader == sick {
			t.Errorf("the write took %v, and broker %d leads", took, leader)
		}
	})
}

// keeps fitness I3
func TestABrokerThatRelapsesStaysOutForLonger(t *testing.T) {
	guardtest.Require(t, guard.Unfit)
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		for _, want := range []time.Duration{10 * time.Second, 20 * time.Second} {
			c.cutBrokerPort(1)()
			if out := c.await("it has returned", c.healthy); (out - want).Abs() > 2*time.Second {
				t.Errorf("it stayed out for %v, want %v", out, want)
			}
			c.awaitWithin(10*time.Second, "it leads again", func() bool { return c.leader(stallTopics[0]) == 1 && c.healthy() })
		}
		c.cutBrokerPort(1)()
		time.Sleep(2 * time.Second)
		defer c.cutBrokerPort(2)()
		c.awaitWithin(2*time.Second, "it has replaced the next sick broker", func() bool {
			return !slices.Contains(c.partition("led-by-3").ISR, 2)
		})
	})
}

func TestALeaderWhoseClockRefusesWritesHandsOver(t *testing.T) {
	if !*clockSteps {
		t.Skip("needs the build of make test SUITE=clocks")
	}
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		c.checkSickness(func(c *cluster, node, _ int32) func() {
			guardtest.Expect(t, guardtest.Unresponsive...)
			guardtest.Expect(t, guard.ClockAhead)
			c.hosts[node].clockOffset.Store(int64(-90 * time.Minute))
			return func() { c.hosts[node].clockOffset.Store(0) }
		}, 1, 2)
	})
}

// checkReportsOfVerdict checks that each node names an unfit broker or says that it cannot tell, and that none blames another broker.
func (c *cluster) checkReportsOfVerdict() {
	i := slices.IndexFunc(c.ids(), c.image().IsUnfit)
	if i < 0 {
		return
	}
	unfit := c.ids()[i]
	for _, id := range c.ids() {
		s := c.status(id)
		if hearsNobody := id == unfit && s.Outdated != "" && !s.Health.Behind; hearsNobody || !c.image().IsUnfit(unfit) {
			continue
		}
		if !s.Health.Behind && (!names(findings.Broker, unfit)(s) || s.Survives.Writes.Failures != 0) {
			c.t.Errorf("REPORT: node %d says %+v, %+v", id, s.Survives.Writes, s.Findings)
		}
		for _, f := range s.Findings {
			if f.Node != nil && *f.Node != unfit && f.Kind != findings.Pending {
				c.t.Errorf("REPORT: node %d blames node %d: %s", id, *f.Node, f.Text)
			}
		}
	}
}

// All links between the brokers lose their fetches, so no broker is the odd one out.
func TestAStallWithoutAVerdictIsReportedByEveryNode(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		defer c.net.hold(func(p packet) bool { return p.port == brokerPort && p.key == kmsg.Fetch })()
		for _, topic := range stallTopics {
			c.must(errorOf(c.produce(c.leader(topic), topic, acksOne, "x")))
		}
		time.Sleep(stallMax + time.Second)
		for _, id := range c.ids() {
			s := c.status(id)
			if c.contains(fmt.Sprint(s.Findings), "led-by-1-0 has committed no record"); s.Survives.Writes.Failures >= 0 {
				t.Errorf("REPORT: node %d shows writes as available", id)
			}
			c.shows(id, "/metrics", "quire_commit_stall_seconds 5.")
		}
		c.shows(c.controller(), "/metrics", `quire_survivable_failures{of="writes"} -1`)
	})
}
