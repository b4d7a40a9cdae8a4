package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/record"
)

// BenchmarkSchemaValidation writes uncompressed records of 100 bytes to one node, in alternating rounds with and without validation.
// It runs without fsync, which would hide the cost.
func BenchmarkSchemaValidation(b *testing.B) {
	c := newCluster(b, "quire", 1)
	address := fmt.Sprint("127.0.0.1:", c.port+30)
	c.set("schema.registry.listener=" + address + "\n")
	c.start(0)
	registry, err := sr.NewClient(sr.URLs("http://" + address))
	c.must(err)
	c.await(func(ctx context.Context) bool {
		_, err := registry.CreateSchema(ctx, "Payload", sr.Schema{Schema: `{"type":"fixed","name":"Payload","size":95}`})
		return err == nil
	})
	builder := record.NewBuilder()
	for builder.Size() < 16<<10 { // Java's batch.size
		builder.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: append([]byte{0, 0, 0, 0, 1}, make([]byte, 95)...)})
	}
	batch, err := builder.Batch(nil)
	c.must(err)
	rate := func(validates bool) float64 {
		topic := rand.Text()
		c.createUnwritten(topic, 1, 0,
			fmt.Sprint("confluent.value.schema.validation=", validates), "confluent.value.subject.name.strategy=RecordNameStrategy")
		defer c.delete(topic)
		request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
			{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		}}
		c.warmPageCache(roundBytes)
		o := c.drive(slices.Repeat([]stream{{0, request}}, 4), 5)
		return float64(len(batch)*len(o.latencies)) / o.seconds / 1e6
	}
	reportRounds(b, func() []figure {
		plain, validated := rate(false), rate(true)
		return []figure{{"MB/s", plain}, {"validated MB/s", validated}, {"ratio", validated / plain}}
	})
}
