package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// The topics with retention.exact and with a hold, and the retention.ms of both.
const (
	exactTopic, heldTopic = "exact", "held"
	shortRetention        = 8 * time.Second
)

// retentionClients creates both topics, each perhaps tiered, and returns a client for each.
func (w *workload) retentionClients(replicas []int32) []func() func() {
	create := func(topic string, settings ...string) {
		if w.random.IntN(2) == 0 {
			settings = append(settings, "remote.storage.enable=true", "local.retention.ms=1000")
		}
		w.must(w.create(topic, replicas, append(settings, fmt.Sprint("retention.ms=", shortRetention.Milliseconds()))...))
	}
	create(exactTopic, "retention.exact=true")
	create(heldTopic, "segment.ms=2000", "retention.hold.groups=holder", "retention.hold.max.ms=86400000")
	return []func() func(){w.expireExactly, w.holdForAGroup}
}

// logStarts returns the log start offset of each running replica.
func (c *cluster) logStarts(topic string) map[int32]int64 {
	starts := map[int32]int64{}
	for _, id := range c.partition(topic).Replicas {
		if n := c.node(id); n != nil {
			if p := n.Replicas().Partition(topic, 0); p != nil {
				if log := p.Log(); log != nil {
					starts[id] = int64(log.StartOffset())
				}
			}
		}
	}
	return starts
}

// awaitStart waits until the log of every replica starts at an offset or later.
func (c *cluster) awaitStart(topic string, offset int64) {
	c.t.Helper()
	c.await(fmt.Sprintf("every replica of %s starts at %d", topic, offset), func() bool {
		starts := c.logStarts(topic)
		return !slices.ContainsFunc(c.partition(topic).Replicas, func(id int32) bool { return starts[id] < offset })
	})
}

// expireExactly checks that no replica deletes an acknowledged record early, and that in the end all are gone.
func (w *workload) expireExactly() func() {
	sent, end := map[int64]time.Time{}, int64(0)
	for w.pause(500) {
		before := time.Now()
		if offset, err := w.produce(w.leader(exactTopic), exactTopic, plain, "x"); err == nil {
			sent[offset], end = before, offset+1
		}
		for id, start := range w.logStarts(exactTopic) {
			if at, ok := sent[start-1]; ok && time.Since(at) <= shortRetention && !*clockSteps {
				w.t.Errorf("SAFETY: broker %d deleted offset %d of %s after %v", id, start-1, exactTopic, time.Since(at))
			}
		}
	}
	return func() {
		w.awaitStart(exactTopic, end)
		w.await("the segments of "+exactTopic+" are gone", func() bool {
			return !slices.ContainsFunc(w.partition(exactTopic).Replicas, func(id int32) bool { return w.replica(id, exactTopic).Log().Size() > 0 })
		})
	}
}

// holdForAGroup commits far behind the producer, and checks that no replica deletes beyond any offset that it has sent.
func (w *workload) holdForAGroup() func() {
	var read, end int64
	commit := func() bool {
		offsets := w.image().Topic(coordinator.OffsetsTopic)
		return offsets != nil && w.commit(offsets.Partitions[coordinator.PartitionFor(offsets, "holder")].Leader, "holder", heldTopic, read) == nil
	}
	for turn := 1; w.pause(500); turn++ {
		if offset, err := w.produce(w.leader(heldTopic), heldTopic, plain, "x"); err == nil {
			end = offset + 1
		}
		if turn%20 == 0 {
			read = max(read, end/3)
			commit()
		}
		for id, start := range w.logStarts(heldTopic) {
			if start > read {
				w.t.Errorf("SAFETY: %s starts at %d on broker %d, but its group has read only up to %d", heldTopic, start, id, read)
			}
		}
	}
	return func() {
		read = 1 << 40
		w.await("the group has committed", commit)
		w.awaitStart(heldTopic, end)
	}
}

func TestHoldAcrossFailovers(t *testing.T) {
	guardtest.Require(t, guard.HoldOverride)
	scenario(t, func(c *cluster) {
		c.must(c.create(coordinator.OffsetsTopic, []int32{C}, "min.insync.replicas=1"))
		for _, setting := range [][2]string{{"retention.hold.max.ms", "300000"}, {"retention.hold.groups", "g"}} {
			c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", setting[0], setting[1]))
		}
		expectStart := func(want int64) {
			c.t.Helper()
			time.Sleep(20 * time.Second)
			for id, start := range c.logStarts("t") {
				if start != want {
					c.t.Fatalf("broker %d starts at %d, want %d", id, start, want)
				}
			}
		}
		for range 4 {
			c.put("x")
			time.Sleep(2 * time.Second)
		}
		expectStart(0)
		c.shows(B, "/explain/retention?topic=t", `group \"g\" holds 276 bytes: it has no committed offset`)
		c.must(c.commit(C, "g", "t", 1))
		expectStart(1)
		c.shows(A, "/metrics", `quire_retention_held_bytes{group="g",topic="t"} 207`, `quire_retention_hold_cap_seconds{topic="t"} 25`)
		c.shows(B, "/health", "retention_held", "retention.hold.max.ms=300000 is reached in 4m")
		c.kill(A)
		expectStart(1)
		c.start(A)
		c.kill(C)
		expectStart(1)
		c.shows(B, "/explain/retention?topic=t", "is taken to have read nothing (it has no coordinator)")
		c.start(C)
		c.await("the group has committed", func() bool { return c.commit(C, "g", "t", 2) == nil })
		expectStart(2)
		c.kill(C)
		time.Sleep(200 * time.Second)
		expectStart(4)
		c.shows(B, "/events?kind=hold-overridden", "retention.hold.max.ms 300000 is reached: offsets 3 to 3 are deleted")
	}, "log.retention.ms=5000", "log.roll.ms=1000", "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0",
		withPreferredElections)
}

func TestRetentionSettingsAreRefused(t *testing.T) {
	scenario(t, func(c *cluster) {
		for want, settings := range map[string][]string{
			"needs a cap":                   {"retention.hold.groups=g"},
			"retention.exact=true forbids":  {"retention.hold.groups=g", "retention.hold.max.bytes=1", "retention.exact=true"},
			"such as compact,delete":        {"retention.exact=true", "cleanup.policy=compact"},
			"does not hold back compaction": {"retention.hold.groups=g", "retention.hold.max.bytes=1", "cleanup.policy=compact"},
			"above retention.ms=604800000":  {"retention.hold.groups=g", "retention.hold.max.ms=1000"},
			"above retention.bytes=9":       {"retention.hold.groups=g", "retention.hold.max.bytes=9", "retention.bytes=9", "retention.ms=-1"},
			"empty group name":              {"retention.hold.groups=g,,h", "retention.hold.max.bytes=1"},
		} {
			err := c.create("u", nil, settings...)
			c.expectError(err, kerr.InvalidConfig)
			c.contains(err.Error(), want)
		}
		c.contains(fmt.Sprint(c.create(coordinator.ShareStateTopic, nil, "retention.exact=true")), "cannot be set on __share_group_state")
	})
}
