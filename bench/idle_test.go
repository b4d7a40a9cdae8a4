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
func (c *cluster) addIdle(have, want int) {
	for ; have < want; have += 1000 {
		c.create(fmt.Sprint("idle", have), 1000, 0)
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
			var all [][]figure
			for range 3 { // for the JVM, and for fetch sessions to settle
				c.drive(write, 1)
			}
			for b.Loop() {
				o := c.drive(write, 1)
				all = append(all, []figure{{"p50-ms", o.latencies[len(o.latencies)/2].Seconds() * 1000}, {"p99-ms", o.p99().value}, {"cpu-µs/record", o.perRequest()[1].value}})
			}
			for i, f := range all[0] {
				b.ReportMetric(spreadOf(all, i).median, f.unit)
				b.Logf("%s %s", f.unit, spreadOf(all, i))
			}
			b.ReportMetric(0, "ns/op")
		}
		have := 0
		for _, idle := range []int{0, 5000, 20_000} {
			c.b.Run(fmt.Sprint("idle=", idle), func(b *testing.B) {
				c.addIdle(have, idle)
				have = idle
				rounds(b)
				o := c.measure(func() { time.Sleep(10 * time.Second) })
				b.ReportMetric(o.cpu/o.seconds, "cores")
				b.ReportMetric(c.residentMiB(), "MiB")
			})
			c.b.Run(fmt.Sprint("consumed=", idle), func(b *testing.B) {
				c.addIdle(have, idle)
				have = idle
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
