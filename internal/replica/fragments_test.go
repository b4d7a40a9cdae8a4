package replica

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A fragmentingLeader always has a batch for each partition, and reads them in the order of their numbers.
// All but the first get fragmentBytes of theirs.
type fragmentingLeader struct {
	connection
	t             *testing.T
	fragmentBytes int
	requests      int
}

func (l *fragmentingLeader) Misdirected() bool { return false }

func (l *fragmentingLeader) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	l.requests++
	topic := req.(*kmsg.FetchRequest).Topics[0]
	answer := kmsg.FetchResponseTopic{TopicID: topic.TopicID}
	for _, ask := range topic.Partitions {
		r, batch := kmsg.NewFetchResponseTopicPartition(), batchOf(l.t, "v")
		batch.SetLeaderEpoch(0)
		batch.SetBaseOffset(Offset(ask.FetchOffset))
		r.Partition, r.RecordBatches = ask.Partition, batch
		if ask.Partition > 0 && len(topic.Partitions) > 1 {
			r.RecordBatches = batch[:l.fragmentBytes]
		}
		answer.Partitions = append(answer.Partitions, r)
	}
	return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{answer}}, nil
}

func TestAFollowerAsksAgainOnlyForAFragment(t *testing.T) {
	const rounds = 3
	for fragmentBytes, extraRequests := range map[int]int{0: 0, 5: rounds, 65: rounds} {
		c, id, both := newCluster(t), kmeta.RandomUUID(), []int32{2, self}
		c.m.network, c.m.spawn = peerNetwork{}, func(func()) {}
		c.m.o.BrokerEpoch, c.m.o.Fetch.Fetchers = func() int64 { return 1 }, func(*metadata.Image) int { return 1 }
		records := []kmeta.Record{&kmeta.TopicRecord{Name: "t", TopicID: id}}
		for n := range int32(2) {
			records = append(records, &kmeta.PartitionRecord{
				TopicID: id, PartitionID: n, Replicas: both, ISR: both, Leader: 2, Directories: make([]kmeta.UUID, 2),
			})
		}
		c.apply(records...)
		p, leader := c.m.Partition("t", 1), &fragmentingLeader{t: t, fragmentBytes: fragmentBytes}
		p.fetcher.conn = leader
		for range rounds {
			p.fetcher.Step()
		}
		if copied := int(p.Log().EndOffset()); copied != extraRequests || leader.requests != rounds+extraRequests {
			t.Errorf("with fragments of %d bytes, %d requests copied %d batches", fragmentBytes, leader.requests, copied)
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
