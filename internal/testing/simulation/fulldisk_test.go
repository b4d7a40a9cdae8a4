package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// smallDiskBytes gives the metadata log 200 kB of headroom, and the directory a watermark of 1 MB.
const smallDiskBytes = 20_000_000

var fullDiskSettings = []string{"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0", "log.segment.delete.delay.ms=1000"}

var fullDiskBounds = seeds.Bounds{
	"all disks are full":       seeds.AtLeast(0.3),
	"one disk is full":         seeds.AtLeast(0.2),
	"no file can be created":   seeds.AtLeast(0.2),
	"restart on a full disk":   seeds.AtLeast(0.3),
	"free by retention":        seeds.AtLeast(0.3),
	"free by DeleteRecords":    seeds.AtLeast(0.3),
	"free by deleting a topic": seeds.AtLeast(0.3),
}

// Another program takes every free block, also those that the nodes free.
func TestFullDisks(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 4, CI: 16, Long: 200, Failed: []uint64{71, 88}}, fullDiskBounds, func(c *cluster) {
		c.voters = []int32{1, 3, 3}[c.random.IntN(3)]
		c.launchOnSmallDisks(c.voters, "metadata.log.segment.ms=5000", "metadata.log.max.record.bytes.between.snapshots=2000",
			"log.flush.interval.messages=1")
		c.must(c.create("kept", c.ids()))
		for round := range 3 {
			must.Get(c.produce(c.leader("kept"), "kept", plain, "kept"))
			c.fillAndFree(fmt.Sprint("t", round))
			time.Sleep(10 * time.Second)
			c.heal()
		}
		if kept, losses := c.converged("kept"), c.image().Losses(); len(kept) != 3 || len(losses) > 0 {
			c.t.Errorf("SAFETY: %d of 3 records are left, and the losses are %+v", len(kept), losses)
		}
	})
}

func (c *cluster) launchOnSmallDisks(n int32, settings ...string) {
	for id := int32(1); id <= n; id++ {
		c.add(id, slices.Concat(fullDiskSettings, settings)...)
		c.hosts[id].fs.SetCapacity(smallDiskBytes)
	}
	c.heal()
}

func (c *cluster) fillAndFree(topic string) {
	c.must(c.create(topic, c.ids(), "segment.ms=1000"))
	for range 1 + c.random.IntN(3) {
		must.Get(c.produce(c.leader(topic), topic, plain, strings.Repeat("x", 10_000)))
		time.Sleep(2 * time.Second)
	}
	full := c.ids()
	if len(full) > 1 && c.random.IntN(2) == 0 {
		c.note("one disk is full")
		full = []int32{full[c.random.IntN(len(full))]}
	} else {
		c.note("all disks are full")
	}
	c.setFilled(true, full...)
	defer c.setFilled(false, full...)
	if c.random.IntN(2) == 0 {
		c.note("no file can be created") // as on XFS
		for _, id := range full {
			defer c.breakDisk(id, syscall.ENOSPC, 0, "create", "mkdir")()
		}
	}
	time.Sleep(6 * time.Second)
	for range c.random.IntN(3) { // the replicas with space get ahead
		if _, err := c.produce(c.leader(topic), topic, plain, "late"); err != nil && !kerr.IsRetriable(err) {
			c.t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
	if c.random.IntN(2) == 0 {
		c.note("restart on a full disk")
		c.kill(full...)
		c.start(full...)
		time.Sleep(10 * time.Second)
	}
	switch c.random.IntN(3) {
	case 0:
		c.note("free by retention")
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, topic, "retention.ms", "1000"))
	case 1:
		c.note("free by DeleteRecords")
		c.deleteRecords(topic, -1)
	case 2:
		c.note("free by deleting a topic")
		c.dropTopic(topic)
	}
	c.awaitFreed(topic, full...)
}

func (c *cluster) setFilled(filled bool, ids ...int32) {
	guardtest.Expect(c.t, guardtest.FullDisk...)
	for _, id := range ids {
		c.hosts[id].fs.SetFilled(filled)
	}
}

func (c *cluster) dropTopic(topic string) {
	guardtest.Expect(c.t, guard.Stray, guard.StrayRemoval) // on a broker that learns of it from a snapshot
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}}
	resp, err := req.RequestWith(c.t.Context(), c.anyBroker())
	c.must(err)
	c.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

// awaitFreed waits until no file of these nodes has a record of the topic.
func (c *cluster) awaitFreed(topic string, ids ...int32) {
	c.t.Helper()
	hasRecords := func(id int32) bool {
		disk := c.hosts[id].fs
		for _, dir := range must.Get(disk.ReadDir("data")) {
			if !strings.HasPrefix(dir.Name(), topic+"-0") {
				continue
			}
			files, err := disk.ReadDir("data/" + dir.Name())
			if !errors.Is(err, syscall.ENOENT) {
				c.must(err)
			}
			for _, f := range files {
				if strings.Contains(f.Name(), logfile.LogSuffix) && must.Get(f.Info()).Size() > 0 {
					return true
				}
			}
		}
		return false
	}
	c.await("the segments of "+topic+" are removed", func() bool { return !slices.ContainsFunc(ids, hasRecords) })
}

// leaveFree makes disks small, and gives a file of another program all but so many of their free bytes.
func (c *cluster) leaveFree(bytes int64, ids ...int32) {
	guardtest.Expect(c.t, guardtest.FullDisk...)
	for _, id := range ids {
		disk := c.hosts[id].fs
		disk.SetCapacity(smallDiskBytes)
		f := must.Get(disk.OpenFile("foreign", logfile.CreateFlags, 0o644))
		c.must(f.Truncate(0))
		c.must(errors.Join(vfs.Preallocate(f, 0, must.Get(disk.Usage("data")).Usable-bytes), f.Close()))
	}
	time.Sleep(5 * time.Second)
}

// growMetadata appends about so many bytes to the metadata log. Calls must differ in n.
func (c *cluster) growMetadata(via int32, n, bytes int) error {
	replicas := strings.Repeat("9:9,", bytes/4) + fmt.Sprint("9:", n)
	return c.configureVia(route{c, via}, kmsg.ConfigResourceTypeTopic, "t", "leader.replication.throttled.replicas", replicas)
}

func TestASingleNodeDeletesWhenOtherChangesHaveUsedUpTheHeadroom(t *testing.T) {
	for _, noPreallocation := range []bool{false, true} {
		simulate(t, 1, func(c *cluster) {
			c.voters = 1
			c.add(1, append(fullDiskSettings, "disk.reserve.bytes=100000")...)
			c.hosts[1].fs.SetCapacity(smallDiskBytes)
			c.hosts[1].noPreallocation = noPreallocation
			c.heal()
			c.must(errors.Join(c.create("t", c.ids()), c.create("other", c.ids())))
			c.putSegments("a", "b")
			c.leaveFree(0, 1)
			c.leaveFree(0, 1) // the released reserve
			c.dropTopic("other")
			n := 0
			for offset := int64(1); offset <= 2; offset++ {
				c.leaveFree(0, 1)
				for _, bytes := range []int{10_000, 0} {
					for n++; c.growMetadata(1, n, bytes) == nil; n++ {
						if n > 2000 {
							c.t.Fatal("the metadata log still has room")
						}
					}
				}
				c.leaveFree(0, 1)
				c.deleteRecords("t", offset)
			}
			c.awaitFreed("t", 1)
		})
	}
}

func TestAFollowerDeletesWhileItsMetadataLogHasNoSpace(t *testing.T) {
	for _, voters := range []int32{1, 3} {
		simulate(t, 1, func(c *cluster) {
			c.voters = voters
			c.launchOnSmallDisks(3)
			c.must(c.create("t", c.ids()))
			c.putSegments("a", "b")
			c.setFilled(true, 3)
			for n := range 40 {
				c.must(c.growMetadata(1, n, 10_000))
			}
			c.await("node 3 falls behind", func() bool { return c.node(3).Quorum().Stalled })
			c.must(c.configureVia(route{c, 1}, kmsg.ConfigResourceTypeTopic, "t", "retention.ms", "1000"))
			c.awaitFreed("t", 3)
			c.setFilled(false, 3)
			c.expect()
		})
	}
}

func TestATopicIsDeletedWithoutSpaceForTheNewNameOfItsDirectory(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a")
		defer c.breakDisk(A, syscall.ENOSPC, 0, "rename")()
		c.dropTopic("t")
		c.awaitFreed("t", A)
	})
}

func TestLeadershipStaysWhenAllDisksAreFull(t *testing.T) {
	guardtest.Require(t, guard.DiskFull)
	scenario(t, func(c *cluster) {
		c.leaveFree(0, A, B, C)
		before := c.image().Offset()
		for range 10 {
			_, err := c.produce(c.leader("t"), "t", plain, "refused")
			c.expectError(err, kerr.KafkaStorageError)
			time.Sleep(time.Second)
		}
		if changes := c.image().Offset() - before; changes > 0 {
			c.t.Errorf("the metadata has changed %d times", changes)
		}
	})
}

func TestDisksOverrideAHoldOnlyIfWritesNeedThem(t *testing.T) {
	const nearlyFull = 1_500_000
	for name, test := range map[string]struct {
		free        int64
		disks, down []int32
		idle        bool
		overridden  bool
	}{
		"a full follower":                   {disks: []int32{C}},
		"a full leader":                     {disks: []int32{A}},
		"a nearly full leader":              {free: nearlyFull, disks: []int32{A}},
		"nearly full beside a stopped node": {free: nearlyFull, disks: []int32{C}, down: []int32{B}, overridden: true},
		"a full disk beside a stopped node": {disks: []int32{C}, down: []int32{B}, overridden: true},
		"the same with an idle topic":       {disks: []int32{C}, down: []int32{B}, idle: true, overridden: true},
		"a full follower of an idle topic":  {disks: []int32{C}, idle: true},
		"two full followers":                {disks: []int32{B, C}, overridden: true},
		"three nearly full disks":           {free: nearlyFull, disks: []int32{A, B, C}, overridden: true},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.must(c.create("held", []int32{A, B, C}, "retention.ms=1000", "retention.hold.groups=g", "retention.hold.max.ms=86400000",
					"segment.ms=1000"))
				for range 2 {
					must.Get(c.produce(A, "held", plain, "unread"))
					time.Sleep(2 * time.Second)
				}
				c.stop(test.down...)
				c.leaveFree(test.free, test.disks...)
				var err error
				for range 10 {
					if !test.idle {
						_, err = c.produce(c.leader("held"), "held", plain, "more")
					}
					time.Sleep(time.Second)
				}
				if limits, _ := c.partition("held").Limits(); (limits.Start > 0) != test.overridden {
					c.t.Errorf("SAFETY: the partition starts at %d", limits.Start)
				}
				if !test.overridden || test.free == nearlyFull {
					c.must(err)
				}
			}, fullDiskSettings...)
		})
	}
}
