package scoreboard

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// healthySituations are those of the ordinary suite that slow replication down, and producers that write as fast as they can.
var healthySituations = []struct {
	name  string
	begin func(*cluster)
}{
	{"replays", func(c *cluster) { c.replay(20 * time.Millisecond) }},
	{"replays-long-queue", func(c *cluster) { c.replay(300 * time.Millisecond) }},
	{"bulk", func(c *cluster) { c.onAll(limitLink, cardMegabits).flood(12, 100<<10, kgo.AllISRAcks()) }},
	{"bulk-uneven", func(c *cluster) { c.onAll(limitLink, cardMegabits).flood(4, 100<<10, kgo.AllISRAcks()) }},
	{"bulk-acks-1", func(c *cluster) { c.onAll(limitLink, cardMegabits).flood(1, 100<<10, kgo.LeaderAck()) }},
	{"large-records", func(c *cluster) { c.onAll(limitLink, cardMegabits).flood(3, 10<<20, kgo.AllISRAcks()) }},
	{"cpu-limits", func(c *cluster) { c.onAll(starve, 30).flood(12, 100<<10, kgo.AllISRAcks()) }},
	{"slow-fsyncs", func(c *cluster) { c.onAll(delayFsync, 400) }},
	{"uneven-fsyncs", (*cluster).delayFsyncsUnevenly},
	{"slow-writes", func(c *cluster) { c.onAll(delayWrites, 50) }},
	{"distant-zone", func(c *cluster) { c.nodes[0].host.Delay(80 * time.Millisecond) }},
	{"catch-up", (*cluster).catchUp},
	{"throttled-reassignment", (*cluster).reassignThrottled},
}

const cardMegabits = 40

// onAll gives all nodes the same limit, so that none is worse than its peers.
func (c *cluster) onAll(limit func(*cluster, *node, int) func(), step int) *cluster {
	for _, n := range c.nodes {
		c.tb.Cleanup(limit(c, n, step))
	}
	return c
}

// delayFsyncsUnevenly makes all disks slow, but only one so slow that its node reports it.
func (c *cluster) delayFsyncsUnevenly() {
	for i, ms := range []int{600, 400, 400} {
		c.tb.Cleanup(delayFsync(c, c.nodes[i], ms))
	}
}

// flood keeps 20 MiB in flight.
func (c *cluster) flood(partitions, recordBytes int, acks kgo.Acks) {
	c.createTopic("bulk", partitions)
	client := c.client("bulk", kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5),
		kgo.MaxBufferedBytes(20<<20), kgo.ProducerBatchMaxBytes(int32(recordBytes+900_000)), kgo.ProduceRequestTimeout(30*time.Second))
	value := make([]byte, recordBytes)
	c.repeat(time.Millisecond, func(ctx context.Context) error {
		for partition := range int32(partitions) {
			client.Produce(ctx, &kgo.Record{Topic: "bulk", Partition: partition, Value: value}, nil)
		}
		return nil
	})
}

// writeBacklog writes 60 MB.
func (c *cluster) writeBacklog(partitions int32) {
	client, value := c.client("backlog"), make([]byte, 500_000)
	for i := range int32(120) {
		c.Must(client.ProduceSync(c.Context(), &kgo.Record{Topic: "backlog", Partition: i % partitions, Value: value}).FirstErr())
	}
}

// replay has twenty consumers fill the card of one leader.
func (c *cluster) replay(queue time.Duration) {
	c.createTopic("backlog", 1)
	c.writeBacklog(1)
	for _, n := range c.nodes {
		n.host.LimitRate(cardMegabits, queue)
	}
	c.tb.Cleanup(func() { c.Confirm(c.nodes[0].host.EndRateLimit() > 100, "the leader's card was not full") })
	for range 20 {
		consumer := c.client("replays", kgo.ConsumeTopics("backlog"))
		c.repeat(time.Millisecond, func(ctx context.Context) error { return consumer.PollFetches(ctx).Err() })
	}
}

// catchUp has a node fill its card with the records that it has missed.
func (c *cluster) catchUp() {
	n := c.nodes[0]
	c.createTopic("backlog", 6)
	n.process.Stop()
	c.writeBacklog(6)
	c.onAll(limitLink, cardMegabits).launch(n)
}
