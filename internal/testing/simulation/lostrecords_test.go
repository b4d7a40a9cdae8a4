package simulation

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// largeValue goes past the journal, to an fsync of its segment. Its zeros look like a sector that never reached the disk.
var largeValue = strings.Repeat("y", 600_000) + strings.Repeat("\x00", 1024)

const withFsync = "log.flush.interval.messages=1"

// damageLastWrite leaves A with the only copy of an acknowledged record, and starts the other brokers.
func (c *cluster) damageLastWrite() {
	c.must(c.setDefault(logelection.TimeoutKey, 30_000))
	c.put("x")
	c.kill(C)
	c.awaitISR(A, A, B)
	c.put(largeValue)
	c.kill(A, B)
	c.awaitLeaderless()
	c.damage(B, "t-0", ".log", flipBit)
	c.start(B, C)
	c.staysLeaderless(3 * logelection.AnswerWait)
}

func (c *cluster) expectIncidents(n int) []metadata.Incident {
	c.t.Helper()
	all := metadata.Incidents(c.image().Losses())
	if len(all) != n {
		c.t.Fatalf("the losses are %+v, want %d", all, n)
	}
	return all
}

// restoreLoss runs two commands at once, and then a third.
func (b backups) restoreLoss(m *backup.Manifest) {
	b.t.Helper()
	b.expectIncidents(1)
	restore := func() error {
		return errorOf(b.restoreAll(b.image().Losses(), backup.LossOptions{Store: b.store, Backup: m}))
	}
	other := background(restore)
	b.must(restore())
	b.must(<-other)
	b.must(restore())
}

func TestElectionWaitsWhileAMemberIsInDoubt(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.damageLastWrite()
		c.shows(B, "/elections", "has cut a last write")
		c.expect("x", largeValue)
		c.expectIncidents(0)
		c.await("the doubt has ended", func() bool { return !c.replica(B, "t").Log().InDoubt() })
	}, withFsync)
}

func TestLossIsRestoredFromWhatWasSetAside(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.damageLastWrite()
		time.Sleep(30 * time.Second)
		c.awaitISR(B, B, C)
		c.put("z")
		c.expect("x", "z")
		time.Sleep(20 * time.Second) // the sweeper has seen the copy
		c.newBackups().restoreLoss(nil)
		c.expect("x", "z", largeValue)
	}, withFsync, withPreferredElections)
}

func TestLossIsRestoredFromABackup(t *testing.T) {
	scenario(t, func(c *cluster) {
		b := c.newBackups()
		c.put("x", "y")
		c.must(errorOf(b.create(c.t.Context(), "t")))
		time.Sleep(6 * time.Second) // the high watermarks are checkpointed
		c.kill(A, B, C)
		for _, id := range []int32{A, B, C} {
			c.damage(id, "t-0", ".log", cutInHalf)
		}
		c.expect("x")
		c.put("z")
		c.must(errorOf(b.create(c.t.Context(), "t")))
		m, err := b.store.LoadBefore(c.t.Context(), time.UnixMilli(c.expectIncidents(1)[0].TimeMs))
		c.must(err)
		b.restoreLoss(m)
		c.expect("x", "z", "y")
	})
}

func TestPowerCutDuringACreationIsNoLoss(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		const checkpoint = "data/replication-offset-checkpoint"
		before, err := vfs.ReadFile(c.hosts[A].fs, checkpoint)
		c.must(err)
		c.must(c.create("new", []int32{A, B, C}))
		c.must(c.create("single", []int32{A}))
		time.Sleep(time.Second)
		c.cutPower(A, B, C)
		for _, id := range []int32{A, B, C} { // as if the power had failed before the logs were created
			disk := c.hosts[id].fs
			c.must(errors.Join(disk.RemoveAll("data/new-0"), disk.RemoveAll("data/single-0"), vfs.WriteFile(disk, checkpoint, before)))
		}
		c.start(A, B)
		c.awaitWithin(15*time.Second, "two brokers serve it", func() bool {
			return slices.Equal(slices.Sorted(slices.Values(c.image().Topic("new").Partitions[0].ISR)), []int32{A, B})
		})
		c.heal()
		c.expectIncidents(0)
	}, withFsync)
}

func TestRollbackToBeforeACreationIsALoss(t *testing.T) {
	guardtest.Expect(t, guardtest.LostWrites...)
	scenario(t, func(c *cluster) {
		c.put("x")
		c.kill(A)
		snapshot := c.hosts[A].fs.AfterCrash(1)
		c.hosts[A].fs = c.hosts[A].fs.AfterCrash(1)
		c.heal()
		c.must(c.create("single", []int32{A}))
		time.Sleep(time.Second)
		c.must(errorOf(c.produce(A, "single", plain, "y")))
		c.kill(A)
		c.hosts[A].fs = snapshot
		c.heal()
		c.expectIncidents(1)
	}, withFsync)
}

func TestPowerCutKeepsALaterPartOfAMetadataWrite(t *testing.T) {
	const metadataDir = "__cluster_metadata-0"
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		c.must(c.create("t", []int32{2, 3, 1}, "flush.messages=1"))
		c.put("x")
		c.kill(1)
		c.awaitISR(2, 2, 3)
		c.must(c.create("u", []int32{2}))
		c.must(c.create("v", []int32{2}))
		c.kill(2, 3)
		var whole []byte
		c.damage(2, metadataDir, ".log", func(b []byte) []byte { whole = slices.Clone(b); return b })
		c.damage(1, metadataDir, ".log", func(b []byte) []byte { clear(whole[len(b):][:40]); return whole })
		c.start(1, 2)
		c.awaitISR(2, 1, 2)
	})
}

func TestARemovedReplicaKeepsLostRecords(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	guardtest.Expect(t, guard.UncleanElection, guard.SetAside, guard.LossReport)
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "unclean.leader.election.enable", "true"))
		c.stop(B, C)
		c.put("only on A")
		thaw := c.net.freeze(A)
		c.start(B)
		c.awaitISR(B, B)
		c.start(C)
		c.awaitISR(B, B, C)
		move := kmsg.AlterPartitionAssignmentsRequestTopic{
			Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{B, C}}},
		}
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.Topics = append(req.Topics, move)
		c.must(errorOf(req.RequestWith(c.t.Context(), route{c, B})))
		thaw()
		c.await("A has dropped its replica", func() bool { return c.replica(A, "t") == nil })
		time.Sleep(2 * time.Minute)
		if left := c.leftovers(A); len(left) == 0 {
			t.Error("SAFETY: the only copy of a lost record is deleted")
		}
		c.newBackups().restoreLoss(nil)
		c.expect("only on A")
	})
}

// loseOnA lets only A take what write produces, stops it, and elects B.
func (c *cluster) loseOnA(write func()) {
	c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
	c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "unclean.leader.election.enable", "true"))
	c.stop(B, C)
	write()
	c.stop(A)
	c.start(B)
	c.awaitISR(B, B)
}

func (c *cluster) awaitCopy() (dir string) {
	c.t.Helper()
	c.heal()
	c.await("a loss names a copy", func() bool {
		return slices.ContainsFunc(c.image().Losses(), func(l metadata.StoredLoss) bool { return l.SetAside.Directory != "" })
	})
	return c.expectIncidents(1)[0].Copies()[0].SetAside.Directory
}

func TestLostRecordsOutliveACopyOfTheWholeLog(t *testing.T) {
	guardtest.Expect(t, guard.UncleanElection, guard.SetAside, guard.LossReport)
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact"))
		c.put("a=x")
		c.loseOnA(func() { c.put("b=y") })
		c.start(C)
		c.awaitISR(B, B, C)
		c.must(c.reassign("t", B, C))
		c.must(c.reassign("t", B, C, A))
		c.awaitCopy()
		c.newBackups().restoreLoss(nil)
		c.expect("x", "y")
	})
}

func TestLostRecordsOutliveTheRepairOfTheirReplica(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "segment.ms", "1000"))
		c.put("x")
		c.loseOnA(func() {
			for _, value := range []string{"damaged", "y"} {
				time.Sleep(2 * time.Second)
				c.put(value)
			}
		})
		c.put("1", "2", "3")
		c.must(c.hosts[A].fs.Remove("data/t-0/00000000000000000001.log"))
		c.awaitCopy()
		c.newBackups().restoreLoss(nil)
		c.expect("x", "1", "2", "3", "y")
	}, withPreferredElections)
}

func TestLostRecordsAreRestoredAroundALargeAndACorruptOne(t *testing.T) {
	scenario(t, func(c *cluster) {
		large := strings.Repeat("v", 925)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "max.message.bytes", "1000"))
		c.loseOnA(func() { c.put(large, "x", "corrupt", "y") })
		c.damage(A, path.Base(c.awaitCopy()), ".log", func(b []byte) []byte { b[bytes.Index(b, []byte("corrupt"))]++; return b })
		b := c.newBackups()
		if _, err := b.restoreAll(c.image().Losses(), backup.LossOptions{}); err == nil || !strings.Contains(err.Error(), "bytes=1014") {
			t.Errorf("the restore ends with %v", err)
		}
		c.expect("x", "y")
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "max.message.bytes", "1100"))
		time.Sleep(time.Second)
		b.restoreLoss(nil)
		c.expect("x", "y", large)
	}, withPreferredElections)
}

func TestLostRecordsAreErasedAndOtherwiseKept(t *testing.T) {
	guardtest.Require(t, guard.UncleanElection, guard.SetAside, guard.LossReport)
	scenario(t, func(c *cluster) {
		c.loseOnA(func() { c.put("alice="+erasedValueAt(0), "bob=y") })
		dir := c.awaitCopy()
		digest := erasedkeys.DigestOf(clusterID, []byte("alice"))
		configs, err := erasedkeys.Request{
			ID: "1", Topic: "t", TopicID: c.topicID("t"), Salt: clusterID, Digests: digest[:],
			Ends: []erasedkeys.Position{{Epoch: c.partition("t").LeaderEpoch}},
		}.Configs(metadata.EraseConfigPrefix)
		c.must(err)
		const key = metadata.EraseConfigPrefix + "1.0"
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, configs[key]))
		c.await("no file has the key", func() bool { return findErased(c.hosts[A].fs, "data", []int64{0}) == "" })
		c.strays(A, dir)
		c.newBackups().restoreLoss(nil)
		c.expect("y")
	}, withPreferredElections)
}

func TestLostRecordsOfARollbackAreSetAside(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.kill(C)
		c.awaitISR(A, A, B)
		c.kill(B)
		snapshot := c.hosts[B].fs.AfterCrash(1)
		c.hosts[B].fs = c.hosts[B].fs.AfterCrash(1)
		c.start(B)
		c.awaitISR(A, A, B)
		c.put("y")
		c.kill(A, B) // before a high watermark is stored
		c.awaitLeaderless()
		c.hosts[B].fs = snapshot
		c.start(B, C)
		c.awaitISR(B, B, C)
		c.heal()
		c.shows(A, "/events", "the leader was elected without the offsets 1 to 1, which are kept in")
		c.expectIncidents(0)
		dir := c.strays(A)[0].Path
		c.stop(A)
		c.must(c.hosts[A].fs.Chtimes(dir+"/partition.metadata", time.Now().AddDate(0, 0, -8))) // as if A had been down since
		c.must(c.hosts[A].fs.Remove(dir + "/set-aside.json"))                                  // as 0.6.0 leaves it
		c.heal()
		time.Sleep(20 * time.Second)
		c.must(errorOf(c.newBackups().restoreAll(nil, backup.LossOptions{})))
		c.expect("x", "y")
	}, withFsync, withPreferredElections)
}

func TestLostRecordsOfADamagedLastWriteAreReported(t *testing.T) {
	for _, replicas := range [][]int32{{A}, {A, B, C}} {
		scenario(t, func(c *cluster) {
			c.must(c.create("u", replicas))
			time.Sleep(time.Second)
			c.must(errorOf(c.produce(A, "u", plain, largeValue)))
			c.kill(replicas...)
			for _, id := range replicas {
				c.damage(id, "u-0", ".log", flipBit)
			}
			c.heal()
			time.Sleep(5 * time.Second)
			c.expectIncidents(1)
		}, withFsync, withPreferredElections)
	}
}

func TestCrashBeforeABrokerLearnsOfATopicIsNoLoss(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.kill(A, B)
		c.must(c.create("new", []int32{A, B}))
		c.heal()
		c.expectIncidents(0)
	}, withFsync)
}

func TestAnEmptyReplicaOnAFullDiskHasLostNothing(t *testing.T) {
	scenario(t, func(c *cluster) {
		full := reportedCluster{cluster: c}.refuseWrites("a full disk", C, syscall.ENOSPC, "/t-0/")
		c.must(errorOf(c.produce(A, "t", acksOne, "x")))
		c.await("C has given up its replica", func() bool { return c.partition("t").Directory(C) == kmeta.LostDirectory })
		c.kill(A, B, C)
		c.awaitLeaderless()
		full.repair()
		c.start(B, C)
		c.awaitWithin(15*time.Second, "B leads", func() bool { return c.leader("t") == B })
	}, withFsync)
}
