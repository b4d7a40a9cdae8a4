package simulation

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

const metLongFetch = "a fetch has taken longer than a verdict needs"

// Consumers and large batches fill the leader's network card. keeps fitness I1
func TestNoVerdictOnLinksOfLimitedBandwidth(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 3, Long: 40}, seeds.Bounds{metLongFetch: seeds.AtLeast(0.9)}, func(c *cluster) {
		c.launchForStalls()
		hot, batch := stallTopics[c.random.IntN(3)], strings.Repeat("x", 200<<10)
		c.must(errorOf(c.produce(c.leader(hot), hot, plain, batch)))
		consumers, secondsPerBatch := c.random.IntN(8), 4+c.random.IntN(4)
		c.net.setRoundTrip(time.Duration(c.random.IntN(2)) * 80 * time.Millisecond)
		c.net.limitBandwidth((consumers+2)*len(batch)/secondsPerBatch, c.ids()...)
		for range consumers {
			defer repeat(time.Millisecond, func() {
				if _, err := c.fetch(c.leader(hot), hot, 0, nil); err != nil {
					c.t.Error("a consumer has failed:", err)
				}
			})()
		}
		for range 3 {
			began := time.Now()
			if _, err := c.produce(c.leader(hot), hot, plain, batch); err != nil {
				c.t.Error("the producer has failed:", err)
			}
			if time.Since(began) > 3*time.Second {
				c.note(metLongFetch)
			}
		}
		if count := guardtest.Fired(c.t, guard.Unfit); count > 0 {
			c.t.Errorf("%d needless verdicts", count)
		}
	})
}

// Each log needs an fsync of its own while the journal takes no more. keeps fitness I1
func TestNoVerdictOnAFollowerThatFsyncsManyLogs(t *testing.T) {
	const partitions = 640
	scenario(t, func(c *cluster) {
		c.must(c.createPartitions("wide", slices.Repeat([][]int32{{A, B}}, partitions), "flush.messages=1", "min.insync.replicas=1"))
		time.Sleep(time.Second)
		writeEach := func(as producer) {
			var writes errgroup.Group
			for n := range int32(partitions) {
				to := as
				to.partition = n
				writes.Go(func() error { return errorOf(c.produce(A, "wide", to, "x")) })
			}
			c.must(writes.Wait())
		}
		writeEach(plain)
		c.failEvery(B, syscall.ENOSPC, func(op, name string) bool { return op == "write" && strings.Contains(name, ".quire-journal-") })
		defer c.slowDown(250*time.Millisecond, B)()
		writeEach(acksOne)
		time.Sleep(10 * time.Second)
		if count, delayed := guardtest.Fired(c.t, guard.Unfit), c.hosts[B].delayed.Load(); count > 0 || delayed < partitions {
			c.t.Errorf("%d verdicts after %d slow fsyncs", count, delayed)
		}
	}, "replica.lag.time.max.ms")
}

func TestASlowFsyncThatNothingWaitsForChangesNothing(t *testing.T) {
	for _, latency := range []time.Duration{750 * time.Millisecond, 3 * time.Second} {
		simulate(t, 1, func(c *cluster) {
			c.launchForStalls(fsyncOff)
			slow, _ := othersThan(c.controller())
			write := func() {
				for _, topic := range stallTopics {
					c.must(errorOf(c.produce(c.leader(topic), topic, plain, "x")))
				}
				time.Sleep(time.Second)
			}
			write()
			defer c.slowDown(latency, slow)()
			for range 15 {
				write()
			}
			count := guardtest.Fired(c.t, guard.Unfit) + guardtest.Fired(c.t, guard.Handover)
			if delayed := c.hosts[slow].delayed.Load(); count > 0 || delayed == 0 {
				c.t.Errorf("%d verdicts and handovers after %d fsyncs of %v", count, delayed, latency)
			}
		})
	}
}

func TestAVerdictBeginsOnlyWhenRecordsWait(t *testing.T) {
	for _, name := range []string{"its disk hangs", "no peer reaches its broker port"} {
		simulate(t, 1, func(c *cluster) {
			c.launchForStalls(fsyncOff)
			sick, _ := othersThan(c.controller())
			time.Sleep(time.Second)
			defer sicknesses[name](c, sick, 0)()
			if time.Sleep(4 * time.Second); slices.ContainsFunc(c.ids(), c.image().IsUnfit) {
				c.t.Fatalf("%s: a verdict in an idle cluster", name)
			}
			done := background(func() error { return errorOf(c.produce(sick, stallTopics[sick-1], plain, "x")) })
			c.awaitWithin(3*time.Second, "the verdict", func() bool { return c.image().IsUnfit(sick) })
			if <-done == nil {
				c.t.Errorf("%s: the write did not meet the fault", name)
			}
		})
	}
}
