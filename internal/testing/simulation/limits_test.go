package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

func (c *cluster) expectStart(want record.Offset) {
	c.t.Helper()
	for _, id := range []int32{A, B, C} {
		if got := c.replica(id, "t").Log().StartOffset(); got != want {
			c.t.Errorf("SAFETY: broker %d starts at offset %d, want %d", id, got, want)
		}
	}
}

func TestDeleteRecordsSurvivesAPowerCutWithoutFsync(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.putSegments("a", "b", "c")
		began := time.Now()
		if c.deleteRecords("t", 2); time.Since(began) > 100*time.Millisecond {
			t.Errorf("DeleteRecords waits for %v of simulated time", time.Since(began))
		}
		c.cutPower(c.ids()...)
		c.heal()
		c.expectStart(2)
	})
}

func TestNothingIsDeletedWithoutAQuorum(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a", "b")
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "retention.ms", "20000"))
		c.heal()
		c.kill(1)
		time.Sleep(time.Minute)
		c.expectStart(0)
		c.shows(A, "/health", "deletions_wait")
		c.heal()
		time.Sleep(10 * time.Second)
		c.expectStart(2)
		if failure := c.node(A).Replicas().CommitFailure(); failure != nil {
			t.Errorf("the finding stays: %v", failure)
		}
	}, "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0")
}

func TestASegmentThatCannotBeOpenedIsCopiedAnew(t *testing.T) {
	for _, base := range []record.Offset{0, 2} {
		scenario(t, func(c *cluster) {
			c.putSegments("a", "b", "c")
			c.stop(A)
			var refused, replaced atomic.Bool
			file := "data/t-0/" + logfile.Name(base, logfile.LogSuffix)
			c.failEvery(A, syscall.EACCES, func(op, name string) bool {
				if op == "rename" && (strings.HasSuffix(name, file) || strings.HasSuffix(name, "data/t-0")) {
					replaced.Store(true)
				}
				fails := op == "open" && strings.HasSuffix(name, file) && !replaced.Load()
				refused.CompareAndSwap(false, fails)
				return fails
			})
			c.heal()
			if c.expect("a", "b", "c"); !refused.Load() || !replaced.Load() {
				t.Errorf("segment %d: refused %v, replaced %v", base, refused.Load(), replaced.Load())
			}
		})
	}
}

// Whichever replica leads, no other can show that it is whole.
func TestCompactedLogsThatAllLoseTheirListsServeAgain(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.cleanable.dirty.ratio", "0.01"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact,delete"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "retention.exact", "true")) // so that segments are not merged
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "delete.retention.ms", "1000"))
		c.putSegments("a=1", "gone=", "b=1", "a=2", "c=1", "a=3", "d=1", "a=4")
		c.stop(C, B, A)
		for _, id := range []int32{A, B} { // as a cleanup of temporary files does
			c.must(c.hosts[id].fs.Remove("data/t-0/" + logfile.SegmentList))
		}
		c.start(A, B)
		c.awaitWithin(5*time.Second, "two replicas serve", func() bool { return len(c.partition("t").ISR) == 2 })
		if c.heal(); len(c.image().Losses()) > 0 {
			t.Errorf("with the copies of the lists, the losses are %+v", c.image().Losses())
		}

		c.stop(C, B, A)
		for _, id := range []int32{A, B, C} {
			c.must(c.hosts[id].fs.RemoveAll("data/t-0/" + logfile.SpareList))
			c.must(c.hosts[id].fs.Remove("data/t-0/" + logfile.SegmentList))
		}
		c.heal()
		if got := fmt.Sprint(table(c.converged("t"))); got != "map[a:4 b:1 c:1 d:1]" {
			t.Errorf("the table is %s", got)
		}
		byElection := func(l metadata.StoredLoss) bool { return l.Cause == metadata.LossElection && !l.Certain } // among damaged logs
		if losses := slices.DeleteFunc(slices.Clone(c.image().Losses()), byElection); len(losses) != 1 || losses[0].Certain {
			t.Errorf("the losses are %+v, want one that is possible", losses)
		}
	}, "log.cleaner.enable=true", "log.cleaner.backoff.ms=1000")
}

// No run is long enough for a whole pass. keeps scrub I11
func TestTheScrubGoesOnAfterARestart(t *testing.T) {
	guardtest.Expect(t, guard.LogCorrupt, guard.CopyAgain)
	scenario(t, func(c *cluster) {
		c.putSegments(slices.Repeat([]string{strings.Repeat("x", 50_000)}, 8)...)
		c.must(c.configure(kmsg.ConfigResourceTypeBroker, "", "log.scrub.io.max.bytes.per.second", "10000"))
		c.stop(C)
		file := "data/t-0/" + logfile.Name(6, logfile.LogSuffix)
		intact := must.Get(vfs.ReadFile(c.hosts[C].fs, file))
		c.must(vfs.WriteFile(c.hosts[C].fs, file, flipBit(slices.Clone(intact))))
		for run := 1; !bytes.Equal(must.Get(vfs.ReadFile(c.hosts[C].fs, file)), intact); run++ {
			if run > 6 {
				t.Fatal("the scrub never reaches the damage")
			}
			c.start(C)
			time.Sleep(15 * time.Second)
			c.stop(C)
		}
	})
}

// registerKafkaBroker makes the cluster forget its limits, until the returned function is called.
func (c *cluster) registerKafkaBroker() (unregister func()) {
	const id = 9
	send := func(req kmsg.Request, wantLimits bool) {
		c.must(errorOf(c.hosts[1].clients.Load().Request(c.t.Context(), address(1, controllerPort), req)))
		c.await("the limits have changed", func() bool {
			_, known := c.partition("t").Limits()
			return known == wantLimits && c.healthy()
		})
	}
	send(foreignRegistration(id), false)
	return func() { send(&kmsg.UnregisterBrokerRequest{BrokerID: id}, true) }
}

func TestAnAccidentDuringAMigrationCostsNothing(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	removeWithList := func(base record.Offset) func(vfs.FS) error {
		return func(disk vfs.FS) error {
			return errors.Join(disk.Remove("data/t-0/"+logfile.SegmentList), disk.Remove("data/t-0/"+logfile.Name(base, logfile.LogSuffix)))
		}
	}
	for name, accident := range map[string]func(vfs.FS) error{
		"first segment":  removeWithList(0),
		"middle segment": removeWithList(1),
		"checkpoint": func(disk vfs.FS) error {
			return vfs.WriteFile(disk, "data/"+checkpoint.LogStartFile, []byte("0\n1\nt 0 2\n"))
		},
	} {
		for role, stopped := range map[string][]int32{"follows": {A}, "leads first": {C, B, A}} {
			t.Run(name+", "+role, func(t *testing.T) {
				scenario(t, func(c *cluster) {
					unregister := c.registerKafkaBroker()
					c.putSegments("a", "b", "c")
					c.stop(stopped...)
					c.must(accident(c.hosts[A].fs))
					c.start(A)
					c.heal()
					time.Sleep(10 * time.Second)
					unregister()
					c.expectStart(0)
					c.expect("a", "b", "c")
				}, withPreferredElections)
			})
		}
	}
}

func TestAReplicaThatCatchesUpKeepsToTheDiskPercent(t *testing.T) {
	guardtest.Require(t, guard.DiskPercent)
	guardtest.Expect(t, guardtest.FullDisk...)
	scenario(t, func(c *cluster) {
		c.stop(C)
		c.putSegments(slices.Repeat([]string{strings.Repeat("x", 500_000)}, 24)...)
		// C moves to a small volume. A copy of the metadata log lacks what that has preallocated on the large one.
		segment := path.Join("data", storage.MetadataPartition.String(), logfile.Name(0, logfile.LogSuffix))
		c.must(vfs.WriteFile(c.hosts[C].fs, segment, must.Get(vfs.ReadFile(c.hosts[C].fs, segment))))
		c.hosts[C].fs.SetCapacity(10_000_000)
		c.heal()
		if limits, _ := c.partition("t").Limits(); limits.Cause != "retention.disk.percent" {
			t.Errorf("the limits are %+v", limits)
		}
	}, "retention.disk.percent=50", "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0")
}

func TestLeavingRemoteStorageKeepsWhatTheLeaderHasLocally(t *testing.T) {
	for _, down := range [][]int32{nil, {C}} {
		scenario(t, func(c *cluster) {
			set := func(key, value string) { c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, value)) }
			c.must(c.remote.MkdirAll("/store", 0o755))
			c.must(c.configureVia(route{c, C}, kmsg.ConfigResourceTypeBroker, fmt.Sprint(C), "log.local.retention.ms", "1000"))
			set("remote.storage.enable", "true")
			c.putSegments("a", "b", "c")
			c.await("C has deleted a local segment", func() bool { return c.replica(C, "t").Log().FirstBaseOffset() > 0 })
			c.stop(down...)
			before := c.partition("t").ISREpoch()
			set("remote.log.delete.on.disable", "true")
			set("remote.storage.enable", "false")
			set("remote.log.delete.on.disable", "false")
			c.heal()
			c.await("C has copied the records back", func() bool { return c.replica(C, "t").Log().FirstBaseOffset() == 0 })
			c.expectStart(0)
			c.expect("a", "b", "c")
			if c.shows(C, "/events?kind=corrupt", "[]"); down == nil && c.partition("t").ISREpoch() != before {
				t.Error("the ISR has changed")
			}
		}, shrinkingSettings[tieredTopic]...)
	}
}

func TestLeavingRemoteStorageWhileTheOnlyReplicaIsDownIsNoLoss(t *testing.T) {
	scenario(t, func(c *cluster) {
		set := func(key, value string) { c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, value)) }
		c.must(c.remote.MkdirAll("/store", 0o755))
		set("remote.storage.enable", "true")
		set("local.retention.ms", "1000")
		c.putSegments("a", "b", "c")
		c.must(c.reassign("t", A))
		c.await("A has deleted a local segment", func() bool { return c.replica(A, "t").Log().FirstBaseOffset() > 0 })
		c.stop(A)
		set("remote.log.delete.on.disable", "true")
		set("remote.storage.enable", "false")
		set("remote.log.delete.on.disable", "false")
		c.heal()
		time.Sleep(30 * time.Second)
		if limits, _ := c.partition("t").Limits(); limits.Cause != storage.CauseLeftRemote || len(c.image().Losses()) > 0 {
			t.Errorf("the limits are %+v, and the losses %+v", limits, c.image().Losses())
		}
	}, shrinkingSettings[tieredTopic]...)
}

func TestAReplicaThatIsDownHoldsTombstones(t *testing.T) {
	scenario(t, func(c *cluster) {
		configs := map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "1", "min.cleanable.dirty.ratio": "0"}
		for key, value := range configs {
			c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, value))
		}
		c.put("gone=1")
		c.stop(C)
		c.putSegments("gone=", "kept=1", "kept=2", "kept=3")
		if limits, _ := c.partition("t").Limits(); limits.PurgedTo > 0 || limits.CompactedTo == 0 {
			t.Errorf("the limits are %+v", limits)
		}
	}, "log.cleaner.enable=true", "log.cleaner.backoff.ms=1000")
}

// The scrub is off, and could not ask two replicas.
func TestSwappedActiveSegmentsAreNoticed(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	for _, end := range []func(*cluster, ...int32){(*cluster).stop, (*cluster).kill} {
		scenario(t, func(c *cluster) {
			c.put("a")
			c.must(c.create("other", []int32{A}, "min.insync.replicas=1"))
			c.must(errorOf(c.produce(A, "other", plain, "x")))
			end(c, A)
			disk, other := c.hosts[A].fs, "data/other-0/"+path.Base(firstSegment)
			c.must(errors.Join(disk.Rename(other, "x"), disk.Rename(firstSegment, other), disk.Rename("x", firstSegment)))
			c.expect("a")
			time.Sleep(10 * time.Second)
			if losses := c.image().Losses(); len(losses) != 1 || losses[0].Topic != "other" {
				t.Errorf("the losses are %+v, want one of the topic without another replica", losses)
			}
		}, "log.scrub.io.max.bytes.per.second=0")
	}
}

// A log whose lock is held stands for one on a second disk that hangs.
func TestALogThatHangsStopsNoDeletionInAnother(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.slowDown(0)
		c.put("a", "b")
		c.must(c.create("hung", []int32{B, A}))
		c.heal()
		repaired := make(chan struct{})
		defer close(repaired)
		background(func() error {
			return c.replica(A, "hung").Log().WithLock(func(storage.Locked) error { <-repaired; return nil })
		})
		background(func() error { return errorOf(c.produce(B, "hung", plain, "x")) })
		c.await("A has left the ISR", func() bool { return len(c.partition("hung").ISR) == 1 })
		if time.Sleep(time.Second); c.node(A).Image().Offset() == c.image().Offset() {
			t.Fatal("the log does not hold back the metadata of its broker")
		}
		c.deleteRecords("t", 1)
		c.expectStart(1)
	})
}

func TestADirectoryOfAnotherTopicIsItsStray(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	scenario(t, func(c *cluster) {
		c.put("a")
		c.must(c.create("other", []int32{A}, "min.insync.replicas=1"))
		c.must(errorOf(c.produce(A, "other", plain, "x")))
		c.stop(A)
		disk := c.hosts[A].fs
		c.must(errors.Join(disk.Rename("data/t-0", "x"), disk.Rename("data/other-0", "data/t-0"), disk.Rename("x", "data/other-0")))
		c.expect("a")
		time.Sleep(severalSweeps)
		left, losses := c.leftovers(A), c.image().Losses()
		if len(left) != 1 || !strings.Contains(left[0], "other-0.") || len(losses) != 1 || losses[0].Topic != "other" {
			t.Errorf("the strays are %v, and the losses %+v", left, losses)
		}
	})
}

func TestRemoteRecordsThatAnElectionDropsAreSetAside(t *testing.T) {
	guardtest.Expect(t, guardtest.UncleanElection...)
	scenario(t, func(c *cluster) {
		c.must(c.remote.MkdirAll("/store", 0o755))
		for _, pair := range []string{"remote.storage.enable=true", "local.retention.ms=1000", "min.insync.replicas=1"} {
			key, value, _ := strings.Cut(pair, "=")
			c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, value))
		}
		c.must(c.reassign("t", A, B))
		c.putSegments("kept")
		c.stop(B)
		c.putSegments("only remote", "b", "c")
		c.await("A has deleted the local copy", func() bool { return c.replica(A, "t").Log().FirstBaseOffset() > 1 })
		c.kill(A)
		c.start(B)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "unclean.leader.election.enable", "true"))
		c.awaitWithin(10*time.Minute, "B leads", func() bool { return c.leader("t") == B })
		c.heal()
		c.await("the loss names a copy of the record", func() bool {
			return slices.ContainsFunc(c.image().Losses(), func(l metadata.StoredLoss) bool {
				kept, err := vfs.ReadFile(c.hosts[A].fs, l.SetAside.Directory+"/"+logfile.Name(1, logfile.LogSuffix))
				return err == nil && bytes.Contains(kept, []byte("only remote"))
			})
		})
	}, shrinkingSettings[tieredTopic]...)
}

func TestALogThatDroppedRecordsHaveCompactedIsCopiedAnew(t *testing.T) {
	guardtest.Expect(t, guardtest.UncleanElection...)
	guardtest.Expect(t, guard.LogCorrupt, guard.CopyAgain)
	scenario(t, func(c *cluster) {
		set := func(key, value string) { c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, value)) }
		set("cleanup.policy", "compact")
		set("min.cleanable.dirty.ratio", "0")
		set("min.insync.replicas", "1")
		c.must(c.reassign("t", A, B))
		c.putSegments("a=old", "b=1")
		c.stop(B)
		c.putSegments("a=dropped", "c=1", "d=1")
		c.kill(A)
		c.start(B)
		set("unclean.leader.election.enable", "true")
		c.awaitWithin(10*time.Minute, "B leads", func() bool { return c.leader("t") == B })
		c.heal()
		c.stop(B)
		c.heal()
		if got := fmt.Sprint(table(c.converged("t"))); got != "map[a:old b:1]" {
			t.Errorf("the table is %s", got)
		}
	}, "log.cleaner.enable=true", "log.cleaner.backoff.ms=1000")
}

func TestTheListOfRemoteSegmentsDoesNotGrowWithDeletedOnes(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.remote.MkdirAll("/store", 0o755))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable", "true"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "local.retention.ms", "1000"))
		c.putSegments(append(slices.Repeat([]string{"old"}, 30), "a", "b", "c")...)
		c.await("a and b are only remote", func() bool { return c.replica(A, "t").Log().FirstBaseOffset() >= 32 })
		c.stop(C)
		c.deleteRecords("t", 30)
		if time.Sleep(time.Minute); c.replica(A, metadata.RemoteLogMetadataTopic).Log().StartOffset() > 0 {
			t.Error("SAFETY: the list was deleted while a replica lacked the snapshot")
		}
		c.heal()
		c.await("a snapshot has replaced the list", func() bool {
			log := c.replica(A, metadata.RemoteLogMetadataTopic).Log()
			return log.EndOffset()-log.StartOffset() < 60
		})
		c.cutPower(c.ids()...)
		c.heal()
		time.Sleep(10 * time.Second)
		for _, id := range []int32{A, B, C} {
			if oldest := remotelog.Of(c.replica(id, "t").Log()).Oldest(); oldest == nil || oldest.Base != 30 {
				t.Errorf("SAFETY: the first remote segment of broker %d is %v", id, oldest)
			}
		}
	}, shrinkingSettings[tieredTopic]...)
}

func TestAGapInATieredLogDuringAMigrationIsFilledFromRemoteStorage(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	scenario(t, func(c *cluster) {
		c.registerKafkaBroker()
		c.must(c.remote.MkdirAll("/store", 0o755))
		for _, id := range []int32{B, C} {
			c.must(c.configureVia(route{c, id}, kmsg.ConfigResourceTypeBroker, fmt.Sprint(id), "log.local.retention.ms", "1000"))
		}
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable", "true"))
		c.putSegments("a", "b", "c")
		c.await("C has deleted b locally", func() bool { return c.replica(C, "t").Log().FirstBaseOffset() > 1 })
		c.stop(A)
		for _, name := range []string{logfile.SegmentList, logfile.Name(1, logfile.LogSuffix)} {
			c.must(c.hosts[A].fs.Remove("data/t-0/" + name))
		}
		c.heal()
		c.await("A serves b", func() bool {
			d, err := c.replica(A, "t").Log().Read(1, storage.ReadOptions{Limit: 3, MinOneBatch: true})
			defer d.Release()
			return err == nil && d.First == 1
		})
	}, shrinkingSettings[tieredTopic]...)
}
