package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/wire/peer"
)

// BenchmarkShare has eight share consumers drain one partition of 100-byte records in 16 KiB batches, on one node. They take
// 500 records at a time and accept them with the next fetch, as Java's consumer does, but decode no records. Each iteration
// is a new group. The first rounds warm the broker up. Fetches are limited to 1 MiB, because Kafka walks all batches
// within that limit on every fetch.
func BenchmarkShare(b *testing.B) {
	const consumers, batches, warmUps = 8, 10_000, 5
	eachClusterOf(b, 1, func(c *cluster) {
		c.start(0)
		c.create("t", 1, 0)
		ctx, n, batch := c.b.Context(), c.nodes[0], pack(16<<10, 100)
		c.must(pipeline(dial(c.b, n), "t", 0, batch, batches))
		records := batches * int64(record.Batch(batch).Count())
		var rates, costs []float64
		round := func() {
			group := fmt.Sprint("g", len(rates))
			topic := c.startShareGroup(group)
			var left atomic.Int64
			var members errgroup.Group
			left.Store(records)
			began, before := time.Now(), c.cpu()
			for i := range consumers {
				members.Go(func() error { return consumeShare(ctx, n, group, fmt.Sprint("m", i), topic, &left) })
			}
			c.must(members.Wait())
			rates, costs = append(rates, float64(records)/time.Since(began).Seconds()), append(costs, (c.cpu()-before)*1e9/float64(records))
		}
		for range warmUps {
			round()
		}
		for c.b.Loop() {
			round()
		}
		c.reportMedian(rates[warmUps:], "records/s")
		c.reportMedian(costs[warmUps:], "cpu-ns/record")
	})
}

// startShareGroup creates a group that reads topic t from offset 0, and returns the topic's id.
func (c *cluster) startShareGroup(group string) (topic [16]byte) {
	c.await(func(ctx context.Context) bool {
		_, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).RequestWith(ctx, c.nodes[0])
		c.must(err)
		resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "t", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)},
		}}).RequestWith(ctx, c.nodes[0])
		if c.must(err); resp.ErrorCode != 0 {
			return false
		}
		topic = resp.Topics[0].TopicID
		return resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	return topic
}

// consumeShare counts left down by the records whose acceptance is confirmed.
func consumeShare(ctx context.Context, n node, group, member string, topic [16]byte, left *atomic.Int64) error {
	conn, err := new(peer.Dialer).Connect(ctx, n.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	req := &kmsg.ShareFetchRequest{
		GroupID: &group, MemberID: &member, MaxWaitMillis: 20, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
	for acks := &req.Topics[0].Partitions[0].AcknowledgementBatches; left.Load() > 0; req.ShareSessionEpoch++ {
		resp, err := req.RequestWith(ctx, conn)
		if err != nil {
			return err
		}
		var p kmsg.ShareFetchResponseTopicPartition
		if len(resp.Topics) > 0 {
			p = resp.Topics[0].Partitions[0]
		}
		if err := kerr.ErrorForCode(cmp.Or(resp.ErrorCode, p.ErrorCode, p.AcknowledgeErrorCode)); err != nil {
			return err
		}
		for _, a := range *acks {
			left.Add(a.FirstOffset - a.LastOffset - 1)
		}
		*acks = nil
		for _, a := range p.AcquiredRecords {
			*acks = append(*acks, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: []int8{int8(kgo.AckAccept)},
			})
		}
	}
	return nil
}
