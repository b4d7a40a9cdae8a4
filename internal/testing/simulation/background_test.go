package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

const (
	bulkRecordBytes = 200_000
	bulkBytes       = 30_000_000
	// bulkRate is that of a volume or a link. Without steps, a fetch response or a compacted segment would take it over a second.
	bulkRate = 8_000_000
)

// writeBulk spreads bulkBytes over the partitions of a topic. Only its last key repeats an earlier one.
func (c *cluster) writeBulk(topic string, partitions int32) {
	const records = bulkBytes / bulkRecordBytes
	for n := range int32(records) {
		as := plain
		as.partition = n % partitions
		text := fmt.Sprint(n%(records-1), "=", strings.Repeat("x", bulkRecordBytes))
		c.must(errorOf(c.produce(c.partitionAt(topic, as.partition).Leader, topic, as, text)))
	}
}

func (c *cluster) limitVolumes(bytesPerSecond int64) {
	c.delayWrites(time.Microsecond, A, B, C) // so that an fsync which has begun covers no later write
	for _, id := range []int32{A, B, C} {
		c.hosts[id].volume.bytesPerSecond.Store(bytesPerSecond)
	}
}

// writeBeside makes small writes to t until done. They must not wait for long, and the work must take at most limit.
func (c *cluster) writeBeside(work string, limit time.Duration, done func() bool) (took time.Duration) {
	var longest time.Duration
	stop := repeat(20*time.Millisecond, func() {
		began := time.Now()
		if _, err := c.produce(A, "t", plain, "small"); err != nil {
			c.t.Errorf("a write beside %s: %v", work, err)
		}
		longest = max(longest, time.Since(began))
	})
	took = c.await(work+" has ended", done)
	stop()
	c.t.Logf("%s took %v, and the longest write %v", work, took, longest)
	if verdicts := guardtest.Fired(c.t, guard.Unfit); longest > 500*time.Millisecond || took > limit || verdicts > 0 {
		c.t.Errorf("%s took %v of at most %v, a write waited for %v, and there were %d verdicts", work, took, limit, longest, verdicts)
	}
	return took
}

func (c *cluster) allInSync(topic string, replicas int) func() bool {
	return func() bool {
		return !slices.ContainsFunc(c.partitionsOf(topic), func(tp topicPartition) bool {
			return len(c.partitionAt(topic, tp.partition).ISR) < replicas
		})
	}
}

// keeps replica I26, vfs I6
func TestACatchUpGivesWayToWrites(t *testing.T) {
	const partitions = 24
	scenario(t, func(c *cluster) {
		c.must(c.createPartitions("bulk", slices.Repeat([][]int32{{A, B, C}, {B, A, C}}, partitions/2)))
		c.put("first")
		c.stop(C)
		c.writeBulk("bulk", partitions)
		c.limitVolumes(bulkRate)
		c.start(C)
		c.writeBeside("the catch-up", 3*time.Second*bulkBytes/bulkRate/2, c.allInSync("bulk", 3))
	}, "log.flush.interval.messages=1", "replica.lag.time.max.ms")
}

// Each round of the backlog returns a few partitions to the usual fetcher, and is shorter than a new connection would take.
func TestPartitionsThatCatchUpOneByOneDelayNoWrite(t *testing.T) {
	const partitions = 150
	scenario(t, func(c *cluster) {
		c.must(c.createPartitions("bulk", slices.Repeat([][]int32{{A, B, C}}, partitions)))
		c.put("first")
		c.stop(C)
		c.writeBulk("bulk", partitions)
		c.net.setRoundTrip(40 * time.Millisecond)
		c.start(C)
		c.writeBeside("the catch-up", 8*time.Second, c.allInSync("bulk", 3))
	}, "log.flush.interval.messages=1", "replica.lag.time.max.ms", "replica.fetch.response.max.bytes=500000")
}

// Each flush of the copy takes so long that the new replica has a backlog again. keeps replica I11
func TestASlowFlushOfACopyLetsItsReassignmentEnd(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("moved", []int32{A, B}))
		defer repeat(20*time.Millisecond, func() {
			if _, err := c.produce(A, "moved", plain, strings.Repeat("x", 1000)); err != nil {
				c.t.Error("a write:", err)
			}
		})()
		time.Sleep(time.Second)
		defer c.slowDown(2*time.Second, C)()
		c.must(c.reassign("moved", A, B, C))
		c.await("the new replica is in the ISR", c.allInSync("moved", 3))
	}, fsyncOff)
}

// The link carries the large batches and the small records side by side, unless one response has both.
func TestLargeBatchesDelayNoOtherTopicsFetch(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("bulk", []int32{A, B, C}))
		large := strings.Repeat("x", 900_000)
		c.must(errorOf(c.produce(A, "bulk", plain, large)))
		c.put("first")
		c.net.limitBandwidth(2*len(large), A)
		var written atomic.Int32
		defer repeat(time.Millisecond, func() {
			if _, err := c.produce(A, "bulk", plain, large); err != nil {
				c.t.Error("a large write:", err)
			}
			written.Add(1)
		})()
		c.writeBeside("five large writes", 10*time.Second, func() bool { return written.Load() >= 5 })
	}, "log.flush.interval.messages=1", "replica.lag.time.max.ms")
}

// keeps vfs I6
func TestCompactionGivesWayToWrites(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("bulk", []int32{A, B, C}, "cleanup.policy=compact", "segment.bytes=1000000000", "segment.ms=60000"))
		c.put("first")
		c.writeBulk("bulk", 1)
		c.limitVolumes(bulkRate)
		time.Sleep(time.Minute)
		c.must(errorOf(c.produce(A, "bulk", plain, "closes=the segment")))
		c.writeBeside("the compaction", 2*time.Second*bulkBytes/bulkRate, func() bool {
			return !slices.ContainsFunc([]int32{A, B, C}, func(id int32) bool { return c.replica(id, "bulk").Log().Size() >= bulkBytes })
		})
	}, "log.flush.interval.messages=1", "replica.lag.time.max.ms", "log.cleaner.backoff.ms=100")
}

// keeps replica I26
func TestAThrottledReassignmentGivesWayToWrites(t *testing.T) {
	const partitions, throttle = 12, bulkRate / 4
	scenario(t, func(c *cluster) {
		c.must(c.createPartitions("bulk", slices.Repeat([][]int32{{A, B}}, partitions)))
		c.writeBulk("bulk", partitions)
		c.must(c.setDefault("follower.replication.throttled.rate", throttle))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "bulk", "follower.replication.throttled.replicas", "*"))
		c.net.limitBandwidth(bulkRate, A, B, C)
		guardtest.Expect(c.t, guardtest.Reassignment...)
		moves := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: "bulk"}
		for n := range int32(partitions) {
			move := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: n, Replicas: []int32{A, B, C}}
			moves.Partitions = append(moves.Partitions, move)
		}
		req := &kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true}
		req.Topics = append(req.Topics, moves)
		c.must(errorOf(req.RequestWith(c.t.Context(), c.anyBroker())))
		const throttled = time.Second * bulkBytes / throttle
		if took := c.writeBeside("the reassignment", throttled*5/4, c.allInSync("bulk", 3)); took < throttled*3/4 {
			c.t.Errorf("the reassignment took %v, and its throttle allows %v", took, throttled)
		}
	}, "log.flush.interval.messages=1", "replica.lag.time.max.ms")
}
