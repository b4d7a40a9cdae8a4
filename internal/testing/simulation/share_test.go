package simulation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/wire/peer"
)

var shareSettings = []string{"share.coordinator.state.topic.num.partitions=1", "share.coordinator.snapshot.update.records.per.snapshot=3",
	"share.coordinator.state.topic.prune.interval.ms=5000", "share.coordinator.cold.partition.snapshot.interval.ms=5000",
	"group.share.min.record.lock.duration.ms=1000", "group.share.max.delivery.count.limit=25"}

// A shareConsumer reads topic t in the share group "queue", with a session on a connection of its own.
type shareConsumer struct {
	c     *cluster
	id    string
	conn  *peer.Conn
	epoch int32
}

// joinQueue returns when a member of the group has been assigned t.
func (c *cluster) joinQueue() {
	c.createCoordinators()
	c.must(c.configure(kmsg.ConfigResourceTypeGroupConfig, "queue", "share.auto.offset.reset", "earliest"))
	c.await("t is assigned", func() bool {
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "queue", MemberID: "m", SubscribedTopicNames: []string{"t"}}
		resp, err := req.RequestWith(c.t.Context(), route{c, c.leader(coordinator.OffsetsTopic)})
		return err == nil && resp.ErrorCode == 0 && len(resp.Assignment.TopicPartitions) == 1
	})
}

func (s *shareConsumer) disconnect() {
	if s.conn != nil {
		s.conn.Close()
	}
	s.conn, s.epoch = nil, 0
}

// exchange acknowledges offsets, and acquires at most want records.
func (s *shareConsumer) exchange(want int32, kind int8, offsets ...int64) (acquired []int64, confirmed bool) {
	ctx, cancel := context.WithTimeout(s.c.t.Context(), requestTimeout)
	defer cancel()
	if s.conn == nil {
		var err error
		if s.conn, err = s.c.dialer.Connect(ctx, address(max(s.c.leader("t"), 1), brokerPort)); err != nil {
			return nil, false
		}
	}
	var p kmsg.ShareFetchRequestTopicPartition
	for _, o := range offsets {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: o, LastOffset: o, AcknowledgeTypes: []int8{kind}})
	}
	resp, err := (&kmsg.ShareFetchRequest{
		GroupID: new("queue"), MemberID: &s.id, ShareSessionEpoch: s.epoch, MaxWaitMillis: 200 * want, MaxBytes: 1000 * want, MaxRecords: want,
		IsRenewAck: kind == sharepartition.Renew,
		Topics:     []kmsg.ShareFetchRequestTopic{{TopicID: s.c.topicID("t"), Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}},
	}).RequestWith(ctx, s.conn)
	if s.epoch++; err != nil || resp.ErrorCode != 0 {
		s.disconnect()
		return nil, false
	}
	for _, t := range resp.Topics {
		p := t.Partitions[0]
		if confirmed = p.AcknowledgeErrorCode == 0; p.ErrorCode != 0 {
			s.disconnect()
		}
		records, _, err := decode(p.Records)
		if err != nil {
			s.c.t.Error(err)
		}
		for _, r := range records { // each is a batch, so all are acquired
			acquired = append(acquired, r.offset)
		}
	}
	return acquired, confirmed
}

// queueProgress returns the group's start offset and its lag, or -1.
func (c *cluster) queueProgress() (start, lag int64) {
	start, lag, _ = c.shareProgress("queue", "t")
	return start, lag
}

func (c *cluster) queueIsDrained() bool {
	_, lag := c.queueProgress()
	return lag == 0
}

// Three consumers work while the partition leader, the share coordinator and the group coordinator fail in turn.
func TestShareGroupFailover(t *testing.T) {
	bounds := seeds.Bounds{"power cut": seeds.AtLeast(0.35), "stop": seeds.AtLeast(0.35), "a confirmed acceptance": seeds.AtLeast(0.8)}
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 10, Long: 60}, bounds, shareFailover)
}

func shareFailover(c *cluster) {
	c.launch(3, append(shareSettings, "share.coordinator.state.topic.prune.interval.ms=500")...)
	c.must(c.create("t", nil))
	c.joinQueue()
	var delivered, confirmed sync.Map
	var consumers sync.WaitGroup
	var stop atomic.Bool
	defer consumers.Wait()
	defer stop.Store(true)
	for i := range 3 {
		consumers.Go(func() {
			s := &shareConsumer{c: c, id: fmt.Sprint(i)}
			defer s.disconnect()
			for held := []int64(nil); !stop.Load(); time.Sleep(time.Duration(100+70*i) * time.Millisecond) {
				asked := time.Now()
				next, ok := s.exchange(2, sharepartition.Accept, held...)
				for _, o := range held {
					if ok {
						c.note("a confirmed acceptance")
						confirmed.LoadOrStore(o, time.Now())
					}
				}
				for _, o := range next {
					if at, ok := confirmed.Load(o); ok && at.(time.Time).Before(asked) {
						c.t.Errorf("SAFETY: offset %d is delivered after its acceptance was confirmed", o)
					}
					delivered.Store(o, true)
				}
				held = next
			}
		})
	}
	for _, topic := range []string{"t", coordinator.ShareStateTopic, coordinator.OffsetsTopic} {
		for range 20 {
			c.await("a record is written", func() bool {
				_, err := c.produce(c.leader("t"), "t", plain, "job")
				return err == nil
			})
		}
		time.Sleep(time.Duration(c.random.IntN(400)) * time.Millisecond)
		[]func(...int32){c.kill, c.cutPower, c.stop}[c.random.IntN(3)](c.leader(topic))
		c.await("the lag is 0 without the leader of "+topic, c.queueIsDrained)
		c.heal()
	}
	for _, r := range c.converged("t") {
		if _, ok := delivered.Load(r.offset); !ok {
			c.t.Errorf("SAFETY: offset %d was skipped", r.offset)
		}
	}
	c.await("the share state is pruned", func() bool { return c.replica(1, coordinator.ShareStateTopic).Log().StartOffset() > 0 })
}

func TestShareLocksExpireUnlessRenewed(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(1, append(shareSettings, "offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1",
			"share.coordinator.state.topic.replication.factor=1")...)
		c.must(c.create("t", []int32{1}))
		c.put("a", "b")
		c.joinQueue()
		slow, other := &shareConsumer{c: c, id: "slow"}, &shareConsumer{c: c, id: "other"}
		defer other.disconnect()
		defer slow.disconnect()
		gets := func(s *shareConsumer, want ...int64) {
			c.t.Helper()
			if got, _ := s.exchange(2, 0); !slices.Equal(got, want) {
				c.t.Fatalf("%s acquired %v, want %v", s.id, got, want)
			}
		}
		gets(slow, 0, 1)
		time.Sleep(20 * time.Second)
		gets(other)
		slow.exchange(0, sharepartition.Renew, 0)
		time.Sleep(20 * time.Second)
		gets(other, 1)
		if _, confirmed := slow.exchange(0, sharepartition.Accept, 1); confirmed {
			c.t.Error("a member accepted a record after its lock expired")
		}
		slow.disconnect()
		gets(other, 0)
	})
}
