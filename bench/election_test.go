package bench

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkElectionAfterCrashOfAll kills three nodes with 10,000 written partitions on each, and starts them again, the third last.
// It measures from that node's launch, and from when it answers, until every partition has a leader.
func BenchmarkElectionAfterCrashOfAll(b *testing.B) {
	eachCluster(b, func(c *cluster) { c.crashAllInRounds() })
}

// BenchmarkDurableCrashOfAll is BenchmarkElectionAfterCrashOfAll without and with flush.messages=1.
func BenchmarkDurableCrashOfAll(b *testing.B) {
	eachFlush(b, func(b *testing.B, configs []string) { newCluster(b, "quire", 3).crashAllInRounds(configs...) })
}

func (c *cluster) crashAllInRounds(configs ...string) {
	const topics, last = 10, 2
	c.start(0, 1, 2)
	c.addIdle(0, topics*1000, configs...)
	reportRounds(c.b, func() []figure {
		c.writeEverywhere()
		c.kill(0, 1, 2)
		c.launch(0)
		c.launch(1)
		c.await(func(ctx context.Context) bool { return c.brokersSeenBy(ctx, 0) == 2 && c.brokersSeenBy(ctx, 1) == 2 })
		launched := time.Now()
		c.start(last)
		serving := time.Now()
		c.await(c.allHaveLeaders)
		figures := []figure{{"s-from-launch", time.Since(launched).Seconds()}, {"s-from-serving", time.Since(serving).Seconds()}}
		c.addIdle(0, 0)
		return figures
	})
}

// writeEverywhere writes one batch to each partition.
func (c *cluster) writeEverywhere() {
	c.await(c.electPreferred)
	for id := range c.nodes {
		pending := c.batchesFor(id)
		c.await(func(ctx context.Context) bool { return c.writeAll(ctx, id, pending) })
	}
}

func (c *cluster) brokersSeenBy(ctx context.Context, id int) int {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.nodes[id])
	if err != nil {
		return 0
	}
	return len(resp.Brokers)
}

func (c *cluster) allHaveLeaders(ctx context.Context) bool {
	meta, err := (&kmsg.MetadataRequest{}).RequestWith(ctx, c.nodes[0])
	return err == nil && !slices.ContainsFunc(meta.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 })
	})
}
