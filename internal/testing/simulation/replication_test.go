package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestLeaderWithBadDiskGivesUpLeadership(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EIO} {
		t.Run(errno.Error(), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("x")
				var repaired atomic.Bool
				c.failEvery(A, errno, func(op, name string) bool {
					return !repaired.Load() && op == "write" && strings.Contains(name, "/t-0/")
				})
				c.expectError(errorOf(c.produce(A, "t", plain, "refused")), kerr.KafkaStorageError)
				c.awaitISR(B, B, C)
				c.put("y")
				repaired.Store(true)
				c.expect("x", "y")
			})
		})
	}
}

func TestLeadershipReturnsToPreferredReplica(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.stop(A)
		c.awaitISR(B, B, C)
		c.start(A)
		c.awaitISR(A, A, B, C)
	}, "leader.imbalance.check.interval.seconds=10")
}

func TestReassignmentIsThrottledAndCanBeCancelled(t *testing.T) {
	for side, broker := range map[string]int32{"leader": A, "follower": 5} {
		t.Run(side, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.add(5, "replica.fetch.max.bytes=2000")
				c.start(5)
				values := slices.Repeat([]string{strings.Repeat("v", 930)}, 100) // 1,000 bytes a batch
				c.put(values...)
				c.must(c.configure(kmsg.ConfigResourceTypeBroker, fmt.Sprint(broker), side+".replication.throttled.rate", "10000"))
				c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", side+".replication.throttled.replicas", fmt.Sprint("0:", broker)))
				c.must(c.reassign("t", 5, B, C))
				time.Sleep(2 * time.Second)
				c.must(c.reassign("t"))
				if p := c.partition("t"); len(p.Replicas) != 3 || c.replica(5, "t") != nil {
					c.t.Fatalf("after the cancellation: %+v", p)
				}
				c.must(c.reassign("t", 5, B, C))
				if took := c.await("broker 5 leads", func() bool { return c.leader("t") == 5 }); took < 8*time.Second || took > 12*time.Second {
					c.t.Errorf("100,000 bytes at 10,000 a second took %v of simulated time", took)
				}
				if c.expect(values...); c.replica(A, "t") != nil {
					c.t.Error("the old replica is still there")
				}
			})
		})
	}
}

func TestCancellationKeepsTheOnlyInSyncReplica(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.must(c.reassign("t", A))
		c.stop(C)
		c.must(c.reassign("t", B, C))
		c.awaitISR(A, A, B)
		c.stop(A)
		c.expectError(c.reassign("t"), kerr.InvalidReplicaAssignment)
		c.expect("x")
	})
}

func TestConsumerReadsFromItsRack(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		inRack := func(r *kmsg.FetchRequest) { r.Rack, r.MaxWaitMillis, r.MinBytes = fmt.Sprint("r", C), 50, 1 }
		if r, err := c.fetch(A, "t", 0, inRack); err != nil || r.PreferredReadReplica != C || len(r.RecordBatches) > 0 {
			c.t.Fatalf("the leader answers %+v, %v", r, err)
		}
		if r, err := c.fetch(C, "t", 0, inRack); err != nil || r.HighWatermark != 1 || len(r.RecordBatches) == 0 {
			c.t.Fatalf("the follower answers %+v, %v", r, err)
		}
	}, "replica.selector.class="+config.RackAwareSelector)
}

func TestDeleteRecordsOfADurableTopicSurvivesAPowerCut(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x", "y", "z")
		c.deleteRecords("t", 2)
		c.cutPower(c.ids()...)
		c.heal()
		for _, id := range []int32{A, B, C} {
			if start := c.replica(id, "t").Log().StartOffset(); start != 2 {
				c.t.Errorf("the log of broker %d starts at %d, want 2", id, start)
			}
		}
	}, "log.flush.interval.messages=1")
}

func TestDeleteRecordsOfADurableTopicSurvivesAPowerCutUnderKafkasRules(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.registerKafkaBroker()
		c.put("x", "y", "z")
		c.deleteRecords("t", 2)
		c.cutPower(c.ids()...)
		for _, id := range []int32{A, B, C} {
			stored, err := vfs.ReadFile(c.hosts[id].fs, "data/"+checkpoint.LogStartFile)
			if !strings.Contains(string(stored), "\nt 0 2\n") {
				c.t.Errorf("broker %d has stored the log start offsets %q: %v", id, stored, err)
			}
		}
		c.heal()
		c.expectStart(2)
	}, "log.flush.interval.messages=1")
}

func TestDeleteRecordsReachesFollowers(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("w")
		c.stop(C)
		c.put("x", "y", "z")
		deleteRecords := func() error {
			resp, err := (&kmsg.DeleteRecordsRequest{TimeoutMillis: 200, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}},
			}}).RequestWith(c.t.Context(), route{c, A})
			c.must(err)
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
		feed := c.starve(A, B)
		c.expectError(deleteRecords(), kerr.RequestTimedOut)
		feed()
		c.must(deleteRecords())
		c.expect("z") // C is now behind the start of the leader's log
	})
}

func TestTopicRecreatedWhileABrokerIsAway(t *testing.T) {
	guardtest.Expect(t, guard.Stray, guard.StrayRemoval)
	scenario(t, func(c *cluster) {
		c.put("old", "older")
		c.stop(B)
		c.must(errorOf((&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}}).RequestWith(c.t.Context(), route{c, A})))
		c.must(c.create("t", []int32{A, B, C}))
		c.put("new")
		c.expect("new")
	})
}
