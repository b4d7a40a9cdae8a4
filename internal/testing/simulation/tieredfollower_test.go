package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// segmentRoundTrips is how long a tiered segment must last. A follower that starts at the leader's local log start offset
// begins again if the leader deletes that segment before the first fetch. That comes two to four round trips later,
// plus the reads of the store. Kafka needs two or three round trips, and its local retention does not wait either.
const segmentRoundTrips = 20

// slowDownLinks sets the round trip between nodes. Tiered topics then roll no faster than a new follower can start.
func (c *cluster) slowDownLinks(roundTrip time.Duration) {
	img, shortest := c.image(), (segmentRoundTrips * roundTrip).Milliseconds()
	for t := range img.Topics() {
		configs := img.Configs(int8(kmsg.ConfigResourceTypeTopic), t.Name)
		segmentMs, err := strconv.ParseInt(configs["segment.ms"], 10, 64)
		if configs["remote.storage.enable"] == "true" && err == nil && segmentMs < shortest {
			c.must(c.configure(kmsg.ConfigResourceTypeTopic, t.Name, "segment.ms", fmt.Sprint(shortest)))
		}
	}
	c.net.setRoundTrip(roundTrip)
}

func TestFollowerOvertakesLocalRetentionOnASlowLink(t *testing.T) {
	const roundTrip = 300 * time.Millisecond
	const segmentTime = segmentRoundTrips * roundTrip
	for returnsAfter := time.Duration(0); returnsAfter < segmentTime; returnsAfter += time.Second {
		t.Run(fmt.Sprint(returnsAfter), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.must(c.remote.MkdirAll("/store", 0o755))
				c.must(c.create(tieredTopic, []int32{A, B, C}, "segment.ms=1000", "remote.storage.enable=true", "local.retention.ms=1000"))
				c.heal()
				c.stop(C)
				c.slowDownLinks(roundTrip)
				writeUntil := func(what string, done func() bool) time.Duration {
					return c.await(what, func() bool {
						c.must(errorOf(c.produce(A, tieredTopic, acksOne, "x")))
						return done()
					})
				}
				leader := c.replica(A, tieredTopic).Log()
				writeUntil("the leader has deleted a local segment", func() bool { return leader.LocalStartOffset() > 0 })
				deleted := time.Now()
				writeUntil("the follower returns", func() bool { return time.Since(deleted) >= returnsAfter })
				c.start(C)
				took := writeUntil("the follower is in the ISR", func() bool { return slices.Contains(c.partition(tieredTopic).ISR, C) })
				if took > 2*segmentTime {
					c.t.Errorf("LIVENESS: the follower took %v to catch up", took)
				}
			}, shrinkingSettings[tieredTopic]...)
		})
	}
}

// A lookup takes four round trips, and 16 run at once. The clock is simulated, so it counts round trips.
func TestFollowerStartsManyTieredPartitionsWithoutPauses(t *testing.T) {
	const partitions, roundTrip = 96, 10 * time.Millisecond
	scenario(t, func(c *cluster) {
		c.must(c.remote.MkdirAll("/store", 0o755))
		c.must(c.createPartitions(tieredTopic, slices.Repeat([][]int32{{A, B, C}}, partitions),
			"segment.ms=1000", "remote.storage.enable=true", "local.retention.ms=1000"))
		c.heal()
		c.stop(C)
		skipped := func(node int32) (n int) {
			for i := range int32(partitions) {
				if p := c.node(node).Replicas().Partition(tieredTopic, i); p != nil && p.Log() != nil && p.Log().LocalStartOffset() > 0 {
					n++
				}
			}
			return n
		}
		writer := acksOne
		for writer.partition = range int32(partitions) {
			c.must(errorOf(c.produce(A, tieredTopic, writer, "x")))
		}
		c.await("the leader has deleted its local segments", func() bool { return skipped(A) == partitions })
		c.net.setRoundTrip(roundTrip)
		c.start(C)
		c.await("the follower has started a partition", func() bool { return skipped(C) > 0 })
		took := c.await("the follower has started all partitions", func() bool { return skipped(C) == partitions })
		if trips := took / roundTrip; trips > 60 {
			c.t.Errorf("the starts took %d round trips", trips)
		}
	}, shrinkingSettings[tieredTopic]...)
}
