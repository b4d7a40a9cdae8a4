package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestFollowerRefusesBatchesOfALaterEpoch(t *testing.T) {
	const leader, epoch = 2, 5
	c, id, both := newCluster(t), kmeta.RandomUUID(), []int32{leader, self}
	c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, Replicas: both, ISR: both, Leader: leader, LeaderEpoch: epoch, Directories: make([]kmeta.UUID, 2)})
	p := c.m.Partition("t", 0)
	for i, want := range []error{nil, errOutdated} {
		builder := record.NewBuilder()
		builder.Add(record.Record{Value: []byte("x")})
		data, err := builder.Batch(nil)
		if err != nil {
			t.Fatal(err)
		}
		b := record.Batch(data)
		b.SetBaseOffset(Offset(i))
		b.SetLeaderEpoch(epoch + Epoch(i))
		r := kmsg.NewFetchResponseTopicPartition()
		r.RecordBatches = b
		at, _ := p.position(leader)
		if err := p.applyFetch(at, &r); !errors.Is(err, want) || p.Log().EndOffset() != 1 {
			t.Fatalf("a batch of epoch %d: error %v and log end %d, want %v and 1", b.LeaderEpoch(), err, p.Log().EndOffset(), want)
		}
	}
}

// The high watermark stands still, so the follower is never behind it.
func TestAFollowerThatCopiesNothingStaysOutOfAnISRThatIsTooSmall(t *testing.T) {
	c, id, both := newCluster(t), kmeta.RandomUUID(), []int32{self, 2}
	c.m.o.LagMax, c.minISR = 30*time.Second, 2
	c.apply(&kmeta.RegisterBrokerRecord{BrokerID: 2, LogDirs: []kmeta.UUID{id}}, &kmeta.TopicRecord{Name: "t", TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, Replicas: both, ISR: both, Leader: self, Directories: []kmeta.UUID{id, id}})
	p, now := c.m.Partition("t", 0), time.Now()
	for range 2 {
		must.Succeed(t, storagetest.ErrOf(p.Append(batchOf(t, "v"), 1, storage.AppendOptions{})))
	}
	joinsAt := func(offset Offset) bool {
		must.Succeed(t, p.RecordFetch(FollowerFetch{BrokerID: 2, BrokerEpoch: -1, Offset: offset, Time: now}))
		return p.state.Load().isr.pending != nil
	}
	joinsAt(0)
	now = now.Add(time.Minute)
	shrink := kmeta.NewPartitionChangeRecord()
	shrink.TopicID, shrink.ISR = id, []int32{self}
	c.apply(shrink)
	if joinsAt(0) {
		t.Fatal("a follower that has copied nothing for a minute returns to the ISR")
	}
	if !joinsAt(1) {
		t.Error("a follower that copies again stays out of the ISR")
	}
}
