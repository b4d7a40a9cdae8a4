package bench

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// addIdle creates topics of 1,000 partitions until there are that many, and waits until all replicas are in sync.
func (c *cluster) addIdle(have, want int, configs ...string) {
	for ; have < want; have += 1000 {
		c.create(fmt.Sprint("idle", have), 1000, 0, configs...)
	}
	c.await(func(ctx context.Context) bool {
		meta, err := (&kmsg.MetadataRequest{}).RequestWith(ctx, c.nodes[0])
		return err == nil && !slices.ContainsFunc(meta.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) })
		})
	})
}

// BenchmarkBesideIdlePartitions writes one 1 KiB record at a time, with acks=all, to one partition of three nodes, beside more and
// more idle ones. It then adds a consumer of all partitions. cores is what the three nodes use together while nothing is written.
func BenchmarkBesideIdlePartitions(b *testing.B) {
	eachCluster(b, func(c *cluster) {
		c.start(0, 1, 2)
		c.create("t", 1, 0)
		write := []stream{{0, &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
			{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: oneRecord()}}},
		}}}}
		rounds := func(b *testing.B) {
			for range 3 { // for the JVM, and for fetch sessions to settle
				c.drive(write, 1)
			}
			reportRounds(b, func() []figure {
				o := c.drive(write, 1)
				return []figure{o.p50(), o.p99(), {"CPU µs/record", o.perRequest()[1].value}}
			})
		}
		have := 0
		grow := func(b *testing.B, idle int) {
			if idle > 5000 && c.port != basePort {
				b.Skip("Kafka needs a descriptor and two memory maps for each replica, more than usual limits allow")
			}
			c.addIdle(have, idle)
			have = idle
		}
		for _, idle := range []int{0, 5000, 20_000} {
			c.b.Run(fmt.Sprint("idle=", idle), func(b *testing.B) {
				grow(b, idle)
				rounds(b)
				o := c.measure(func() { time.Sleep(30 * time.Second) }) // the longest period of any review
				b.ReportMetric(o.cpu/o.seconds, "cores")
				b.ReportMetric(c.residentMiB(), "MiB")
			})
			c.b.Run(fmt.Sprint("consumed=", idle), func(b *testing.B) {
				grow(b, idle)
				defer c.consumeAll()()
				rounds(b)
			})
		}
	})
}

// consumeAll starts a consumer at the end of every partition, and returns when it has received a record of topic t.
func (c *cluster) consumeAll() (stop func()) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr), kgo.ConsumeRegex(), kgo.ConsumeTopics("^(t|idle.*)$"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	c.must(err)
	var received atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for fetches := cl.PollFetches(context.Background()); !fetches.IsClientClosed(); fetches = cl.PollFetches(context.Background()) {
			received.Store(true)
		}
	}()
	c.await(func(context.Context) bool {
		c.write(0, "t", 0)
		return received.Load()
	})
	return func() {
		cl.Close()
		<-ended
	}
}

// BenchmarkFailoverOfManyPartitions is from kill -9 of one of three nodes, with 10,000 partitions on each, until all that it led
// have acknowledged a write. The nodes take turns.
func BenchmarkFailoverOfManyPartitions(b *testing.B) {
	const topics = 10
	eachCluster(b, func(c *cluster) {
		c.start(0, 1, 2)
		c.addIdle(0, topics*1000)
		victim := 0
		reportRounds(c.b, func() []figure {
			pending := c.batchesFor(victim)
			time.Sleep(3 * time.Second)
			began := time.Now()
			c.kill(victim)
			c.await(func(ctx context.Context) bool { return c.writeAll(ctx, (victim+1)%3, pending) })
			took := time.Since(began)
			c.start(victim)
			c.addIdle(0, 0)
			c.await(c.electPreferred)
			victim = (victim + 1) % 3
			return []figure{{"s", took.Seconds()}}
		})
	})
}

// batchesFor returns a batch for each partition that a node leads, by topic.
func (c *cluster) batchesFor(id int) map[[16]byte][]kmsg.ProduceRequestTopicPartition {
	meta, err := (&kmsg.MetadataRequest{}).RequestWith(c.b.Context(), c.nodes[id])
	c.must(err)
	pending := map[[16]byte][]kmsg.ProduceRequestTopicPartition{}
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			if int(p.Leader) == id {
				pending[t.TopicID] = append(pending[t.TopicID], kmsg.ProduceRequestTopicPartition{Partition: p.Partition, Records: pack(200, 100)})
			}
		}
	}
	return pending
}

// electPreferred reports whether every partition is led by its first replica, and asks for that if not.
func (c *cluster) electPreferred(ctx context.Context) bool {
	meta, err := (&kmsg.MetadataRequest{}).RequestWith(ctx, c.nodes[0])
	c.must(err)
	if !slices.ContainsFunc(meta.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] })
	}) {
		return true
	}
	_, err = (&kmsg.ElectLeadersRequest{TimeoutMillis: 60_000}).RequestWith(ctx, c.nodes[0])
	c.must(err)
	return false
}

// writeAll sends one acks=all request, removes the partitions that it has written from pending, and reports whether none is left.
func (c *cluster) writeAll(ctx context.Context, id int, pending map[[16]byte][]kmsg.ProduceRequestTopicPartition) bool {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000}
	for topic, partitions := range pending {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{TopicID: topic, Partitions: partitions})
	}
	resp, err := req.RequestWith(ctx, c.nodes[id])
	c.must(err)
	for _, t := range resp.Topics {
		written := map[int32]bool{}
		for _, p := range t.Partitions {
			written[p.Partition] = p.ErrorCode == 0
		}
		pending[t.TopicID] = slices.DeleteFunc(pending[t.TopicID], func(p kmsg.ProduceRequestTopicPartition) bool { return written[p.Partition] })
		if len(pending[t.TopicID]) == 0 {
			delete(pending, t.TopicID)
		}
	}
	return len(pending) == 0
}
