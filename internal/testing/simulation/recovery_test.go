package simulation

import (
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func (c *cluster) electUnclean() {
	c.t.Helper()
	guardtest.Expect(c.t, guard.UncleanElection, guard.SetAside, guard.LossReport)
	resp, err := (&kmsg.ElectLeadersRequest{ElectionType: 1}).RequestWith(c.t.Context(), c.anyBroker())
	c.must(err)
	c.must(kerr.ErrorForCode(resp.ErrorCode))
}

func (c *cluster) disableELR() {
	c.t.Helper()
	resp, err := (&kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: metadata.ELRVersion, UpgradeType: 2},
	}}).RequestWith(c.t.Context(), c.anyBroker())
	c.must(err)
	c.must(failure(resp.ErrorCode, resp.ErrorMessage))
}

func TestLastLeaderWithNewDiskErasesNoReplica(t *testing.T) {
	for _, elr := range []bool{true, false} {
		t.Run(fmt.Sprint("ELR=", elr), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				if !elr {
					c.disableELR()
				}
				c.put("x", "y")
				c.kill(B, C)
				c.awaitISR(A, A)
				c.kill(A)
				c.wipe(A)
				c.start(A, B, C)
				c.stop(A)
				c.start(A)
				c.expect("x", "y")
			})
		})
	}
}

func TestPartitionWithOnlyNewDisksCanGetALeader(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.stop(C, B, A)
		for _, id := range []int32{A, B, C} {
			c.wipe(id)
			c.start(id)
		}
		c.expect()
	})
}

func TestLeaderlessPartitionRetriesOpeningItsLogs(t *testing.T) {
	scenario(t, func(c *cluster) {
		var repaired atomic.Bool
		for _, id := range []int32{A, B, C} {
			c.failEvery(id, syscall.EMFILE, func(_, name string) bool { return !repaired.Load() && strings.Contains(name, "/u-0") })
		}
		c.must(c.create("u", []int32{A, B, C}))
		c.await("u has no leader", func() bool { return c.leader("u") < 0 })
		time.Sleep(time.Second)
		repaired.Store(true)
		c.heal()
		c.must(errorOf(c.produce(c.leader("u"), "u", plain, "x")))
	})
}

func TestFollowerCopiesLogThatStartsInsideABatch(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.stop(C)
		c.put("w")
		b := record.NewBuilder()
		for _, v := range []string{"x", "y", "z"} {
			b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(v)})
		}
		batch, err := b.Batch(nil)
		c.must(err)
		c.must(errorOf((&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 3000, Topics: []kmsg.ProduceRequestTopic{
			{TopicID: c.topicID("t"), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		}}).RequestWith(c.t.Context(), route{c, A})))
		c.must(errorOf(c.replica(A, "t").DeleteRecords(c.t.Context(), 2)))
		c.expect("x", "y", "z")
		if start := c.replica(C, "t").Log().StartOffset(); start != 2 {
			c.t.Fatalf("the follower's log starts at %d, want 2", start)
		}
	})
}

func TestLastLeaderWithOneDiskReplacedErasesNoReplica(t *testing.T) {
	guardtest.Expect(t, guardtest.FailingDisk...)
	scenario(t, func(c *cluster) {
		c.put("x")
		dir := path.Dir(c.replica(A, "t").Log().Dir())
		c.kill(B, C)
		c.awaitISR(A, A)
		c.kill(A)
		var replaced atomic.Bool
		fsys := c.hosts[A].fs
		fsys.FailEvery(syscall.EIO, func(_, name string) bool { return !replaced.Load() && strings.Contains(name, dir) })
		c.start(A, B, C)
		c.stop(A)
		replaced.Store(true)
		c.must(fsys.RemoveAll(dir))
		c.must(node.Format(fsys, dir, clusterID, A))
		c.start(A)
		c.expect("x")
	}, "log.dirs=disk1,disk2", "metadata.log.dir=disk2")
}

func TestLastLeaderThatLostFlushedRecordsErasesNoReplica(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	removeSegment := func(c *cluster) { c.must(c.hosts[A].fs.Remove("data/t-0/00000000000000000000.log")) }
	for name, lose := range map[string]func(*cluster){
		"segment cut after a clean stop": func(c *cluster) { c.stop(A); c.damage(A, "t-0", ".log", cutInHalf) },
		"segment removed after a crash":  func(c *cluster) { c.kill(A); removeSegment(c) },
		"flushed records cut after a crash": func(c *cluster) {
			c.stop(A)
			c.start(A)
			c.kill(A)
			c.damage(A, "t-0", ".log", cutInHalf)
		},
		"segment removed after DeleteRecords, and a restart": func(c *cluster) {
			c.stop(A)
			removeSegment(c)
			c.start(A)
			c.stop(A)
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("v", "w", "x", "y", "z")
				c.must(errorOf(c.replica(A, "t").DeleteRecords(c.t.Context(), 1)))
				time.Sleep(61 * time.Second) // the log start offsets and high watermarks are checkpointed
				c.kill(B, C)
				c.awaitISR(A, A)
				lose(c)
				c.start(A)
				c.start(B, C)
				c.expect("w", "x", "y", "z")
			})
		})
	}
}

// A power cut can keep a later batch of a shared fsync and lose an earlier one. A broker's metadata log is only a copy.
func TestBrokerStartsWithAHoleInItsMetadataLog(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(4)
		c.must(c.create("t", []int32{4, 1}))
		c.heal()
		c.must(errorOf(c.produce(c.leader("t"), "t", plain, "x")))
		c.kill(4)
		c.damage(4, "__cluster_metadata-0", ".log", flipBit)
		c.heal()
		if log := c.converged("t"); len(log) != 1 {
			c.t.Fatalf("the log is %v", log)
		}
	})
}
