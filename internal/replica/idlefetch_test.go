package replica

import (
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
)

// keeps I12
func TestRequestsCountForAnIdleFollowerOnlyUntilItsEnd(t *testing.T) {
	c, id := newCluster(t), kmeta.RandomUUID()
	c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id},
		&kmeta.PartitionRecord{
			TopicID: id, Replicas: []int32{self, 2}, ISR: []int32{self, 2}, Leader: self,
			Directories: make([]kmeta.UUID, 2),
		})
	p, set, now := c.m.Partition("t", 0), NewIdleSet(), time.Now()
	put := func() {
		_, err := p.Append(batchOf(t, "v"), 1, storage.AppendOptions{})
		must.Succeed(t, err)
	}
	for name, end := range map[string]func(*Idle){"an append": func(*Idle) { put() }, "the session forgets it": (*Idle).Stop} {
		now = now.Add(time.Hour)
		must.Succeed(t, p.RecordFetch(FollowerFetch{BrokerID: 2, BrokerEpoch: -1, Offset: p.Log().EndOffset(), Time: now}))
		if set.Add(p, p.changes()-1, 2, nil) != nil {
			t.Fatal("a partition that changed after the read is idle")
		}
		idle := set.Add(p, p.changes(), 2, nil)
		set.Heard(now.Add(time.Minute))
		end(idle)
		set.Heard(now.Add(2 * time.Minute))
		if got := p.Followers()[0].LastCaughtUp.Sub(now); got != time.Minute {
			t.Errorf("%s: the follower was last caught up after %v, want a minute", name, got)
		}
	}
	if ended := set.Ended(); len(ended) != 1 {
		t.Errorf("%d ends were reported, want that of the append", len(ended))
	}
	fetch := FollowerFetch{BrokerID: 2, BrokerEpoch: -1, Offset: p.Log().EndOffset(), Time: now}
	must.Succeed(t, p.RecordFetch(fetch))
	set.Add(p, p.changes(), 2, nil)
	if must.Succeed(t, p.RecordFetch(fetch)); len(set.Ended()) != 1 {
		t.Error("after a fetch of another session, the partition is still idle, but its requests do not count")
	}
	put()
	if set.Add(p, p.changes(), 2, nil) != nil {
		t.Error("a follower that lacks records is idle")
	}
}

// A consumer may be idle on a follower. keeps I12
func TestCuttingAFollowersLogEndsAnIdle(t *testing.T) {
	const leader = 2
	c, id, both := newCluster(t), kmeta.RandomUUID(), []int32{leader, self}
	c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, Replicas: both, ISR: both, Leader: leader, Directories: make([]kmeta.UUID, 2)})
	p, set := c.m.Partition("t", 0), NewIdleSet()
	r, batch := kmsg.NewFetchResponseTopicPartition(), batchOf(t, "v")
	batch.SetLeaderEpoch(0)
	r.RecordBatches, r.HighWatermark = batch, 1
	for _, step := range []struct {
		name string
		do   func(position) error
	}{
		{"a committed record", func(at position) error { return p.applyFetch(at, &r) }},
		{"a truncation", func(at position) error { return p.moveIntoRange(at, 0, 0) }},
		{"a new start", func(at position) error { return p.moveIntoRange(at, 9, 9) }},
	} {
		idle := set.Add(p, p.changes(), -1, nil)
		at, _ := p.position(leader)
		if must.Succeed(t, step.do(at)); len(set.Ended()) != 1 {
			t.Errorf("%s wakes no consumer", step.name)
		}
		idle.Stop()
	}
}

// keeps I12
func TestAFailedLogEndsAnIdle(t *testing.T) {
	c, set := newCluster(t), NewIdleSet()
	c.create("t", 1)
	p := c.m.Partition("t", 0)
	set.Add(p, p.changes(), -1, nil)
	if p.Log().Fail(io.ErrShortWrite); len(set.Ended()) != 1 {
		t.Error("the failure wakes no consumer")
	}
	c.logs.Abort()
}

func TestASettledPartitionIsCheckedAgainAfterAChange(t *testing.T) {
	for name, change := range map[string]func(*Partition) error{
		"an append": func(p *Partition) error {
			_, err := p.Append(batchOf(t, "v"), 1, storage.AppendOptions{})
			return err
		},
		"a follower that lost records": func(p *Partition) error {
			return p.RecordFetch(FollowerFetch{BrokerID: 2, BrokerEpoch: -1, Time: time.Now()})
		},
	} {
		c, id := newCluster(t), kmeta.RandomUUID()
		c.m.o.LagMax = time.Second
		c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id},
			&kmeta.PartitionRecord{
				TopicID: id, Replicas: []int32{self, 2}, ISR: []int32{self, 2}, Leader: self,
				Directories: []kmeta.UUID{id, id},
			})
		p := c.m.Partition("t", 0)
		_, err := p.Append(batchOf(t, "v"), 1, storage.AppendOptions{})
		must.Succeed(t, err)
		now := time.Now()
		must.Succeed(t, p.RecordFetch(FollowerFetch{BrokerID: 2, BrokerEpoch: -1, Offset: 1, Time: now}))
		c.m.checkPartitions(now)
		if p.settled != p.changes() {
			t.Fatal("a partition whose follower has all records is not settled")
		}
		must.Succeed(t, change(p))
		c.m.checkPartitions(now.Add(c.m.o.LagMax / 2))
		if c.m.checkPartitions(now.Add(checkAllInterval - time.Second)); p.state.Load().isr.pending == nil {
			t.Errorf("after %s, the follower that lags stays in the ISR", name)
		}
	}
}
