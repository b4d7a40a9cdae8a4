package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/rig"
)

// writeInterval is the time between two records of a partition, and so the gap without a fault.
const writeInterval = 200 * time.Millisecond

// writerNames are the clients. Each writes to the topic of its name, with the timeouts of docs/how-to/cluster.md.
var writerNames = []string{"Java", "librdkafka", "franz-go"}

func (c *sickCluster) startWriters(partitions int) {
	stream := func(topic string) rig.Stream {
		brokers := []string{c.nodes[0].addr, c.nodes[1].addr, c.nodes[2].addr}
		return rig.Stream{Brokers: brokers, Topic: topic, Partitions: partitions, Interval: writeInterval}
	}
	c.writers = map[string]*rig.History{
		"Java": c.StartClient(rig.JavaWriter, stream("Java"), "request.timeout.ms=5000", "socket.connection.setup.timeout.ms=2000"),
		"librdkafka": c.StartClient(rig.LibrdkafkaWriter, stream("librdkafka"),
			"enable.idempotence=true", "socket.timeout.ms=5000", "socket.connection.setup.timeout.ms=2000", "request.timeout.ms=4000"),
		"franz-go": c.StartFranzWriter(stream("franz-go"),
			kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProduceRequestTimeout(4*time.Second),
			kgo.RequestTimeoutOverhead(time.Second),
			kgo.DialTimeout(2*time.Second),
			kgo.MetadataMinAge(250*time.Millisecond),
		),
	}
}

// awaitWrites returns when each client has a new acknowledgement for each partition.
func (c *sickCluster) awaitWrites() {
	now := time.Now()
	for _, history := range c.writers {
		c.await(func(context.Context) bool {
			c.must(c.Context().Err())
			if c.b.Failed() {
				c.b.FailNow()
			}
			return history.SucceededSince(now)
		})
	}
}

// describeGap gives the longest gap of any partition during a fault, from its last write before the fault.
func describeGap(history *rig.History, began, ended time.Time) string {
	gap, toTheEnd := history.LongestGap(began.Add(-writeInterval), ended)
	text := fmt.Sprintf("%.1f s", gap.Seconds())
	if toTheEnd {
		text = fmt.Sprintf("Over %s, to the end", text)
	}
	if failures := history.Failures(); len(failures) > 0 {
		text += fmt.Sprintf(" (%d failed)", len(failures))
	}
	return text
}
