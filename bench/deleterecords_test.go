package bench

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/timing"
)

// BenchmarkFrequentDeleteRecords writes 2,000 records a second to 24 partitions, and deletes them with pauses of 100 ms. Kafka Streams
// does that to a repartition topic if it purges after each exactly-once commit.
func BenchmarkFrequentDeleteRecords(b *testing.B) {
	const topic, partitions = "repartition", 24
	eachFlush(b, func(b *testing.B, configs []string) {
		eachCluster(b, func(c *cluster) {
			c.start(0, 1, 2)
			c.createWritten(topic, partitions, configs)
			producer, admin := c.warmProducer(topic), c.producer()
			reportRounds(c.b, func() []figure {
				round, endRound := context.WithCancel(c.b.Context())
				defer endRound()
				var deleting errgroup.Group
				var deletions outcome
				deleting.Go(func() error {
					for timing.Sleep(round, 100*time.Millisecond) {
						began := time.Now()
						if err := deleteAllRecords(c.b.Context(), admin, topic, partitions); err != nil {
							return err
						}
						deletions.latencies = append(deletions.latencies, time.Since(began))
					}
					return nil
				})
				began, cpu := time.Now(), c.cpu()
				figures := c.pacedRound(producer, topic)
				endRound()
				c.must(deleting.Wait())
				slices.Sort(deletions.latencies)
				median := deletions.latencies[len(deletions.latencies)/2]
				cores := (c.cpu() - cpu) / time.Since(began).Seconds()
				return append(figures, figure{"delete ms", median.Seconds() * 1000}, figure{"cores", cores})
			})
		})
	})
}

func deleteAllRecords(ctx context.Context, cl *kgo.Client, topic string, partitions int32) error {
	t := kmsg.DeleteRecordsRequestTopic{Topic: topic}
	for p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p, Offset: -1})
	}
	resp, err := (&kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{t}}).RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}
