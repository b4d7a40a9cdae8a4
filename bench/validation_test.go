package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/record"
)

// BenchmarkSchemaValidation writes uncompressed records of 100 bytes to one node, in alternating rounds with and without validation.
// It runs without fsync, which would hide the cost.
func BenchmarkSchemaValidation(b *testing.B) {
	c := startWithSchema(b, sr.Schema{Schema: `{"type":"fixed","name":"Payload","size":95}`})
	reportRounds(b, func() []figure {
		plain, _ := c.writePayloads(make([]byte, 95))
		validated, _ := c.writePayloads(make([]byte, 95), checksIDs)
		return []figure{{"MB/s", plain}, {"validated MB/s", validated}, {"ratio", validated / plain}}
	})
}

const checksIDs = "confluent.value.schema.validation=true"

// BenchmarkDataValidation does the same with the check of ids and with that of data. A record has six fields, and about 100 bytes.
func BenchmarkDataValidation(b *testing.B) {
	note := strings.Repeat("n", 60)
	for _, format := range []struct {
		language        sr.SchemaType
		schema, payload string
	}{
		{sr.TypeAvro, `{"type":"record","name":"Payload","fields":[{"name":"id","type":"long"},{"name":"count","type":"int"},
			{"name":"paid","type":"boolean"},{"name":"total","type":"double"},{"name":"user","type":"string"},
			{"name":"note","type":["null","string"]}]}`,
			"\x80\x80\x80\x01\x06\x0112345678\x1eann@example.com\x02\x78" + note},
		{sr.TypeProtobuf, `syntax = "proto3";
			message Payload { int64 id = 1; int32 count = 2; bool paid = 3; double total = 4; string user = 5; string note = 6; }`,
			"\x00\x08\x80\x80\x80\x01\x10\x03\x18\x01\x2112345678\x2a\x0fann@example.com\x32\x3c" + note},
		{sr.TypeJSON, `{"title":"Payload","required":["id"],"properties":{"id":{"type":"integer"},"count":{"type":"integer"},
			"paid":{"type":"boolean"},"total":{"type":"number"},"user":{"type":"string"},"note":{"type":"string"}}}`,
			`{"id":1048576,"count":3,"paid":true,"total":19.99,"user":"ann@example.com","note":"nnnnnnnnnn"}`},
	} {
		b.Run(format.language.String(), func(b *testing.B) {
			c := startWithSchema(b, sr.Schema{Type: format.language, Schema: format.schema})
			reportRounds(b, func() []figure {
				ids, idsByCPU := c.writePayloads([]byte(format.payload), checksIDs)
				data, dataByCPU := c.writePayloads([]byte(format.payload), checksIDs, "schema.value.data.validation=refuse")
				return []figure{
					{"ids MB/s", ids}, {"data MB/s", data}, {"ratio", data / ids},
					{"ids MB/cpu-s", idsByCPU}, {"data MB/cpu-s", dataByCPU}, {"cpu ratio", dataByCPU / idsByCPU},
				}
			})
		})
	}
}

// startWithSchema starts a node that has a schema under the subject Payload, with id 1.
func startWithSchema(b *testing.B, schema sr.Schema) *cluster {
	c := newCluster(b, "quire", 1)
	address := fmt.Sprint("127.0.0.1:", c.port+30)
	c.set("schema.registry.listener=" + address + "\n")
	c.start(0)
	registry, err := sr.NewClient(sr.URLs("http://" + address))
	c.must(err)
	c.await(func(ctx context.Context) bool {
		_, err := registry.CreateSchema(ctx, "Payload", schema)
		return err == nil
	})
	return c
}

// writePayloads fills a new topic, and returns the MB for each second, and for each second of the node's CPU time.
func (c *cluster) writePayloads(payload []byte, configs ...string) (rate, byCPU float64) {
	builder := record.NewBuilder()
	for builder.Size() < 16<<10 { // Java's batch.size
		builder.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: append([]byte{0, 0, 0, 0, 1}, payload...)})
	}
	batch, err := builder.Batch(nil)
	c.must(err)
	topic := rand.Text()
	c.createUnwritten(topic, 1, 0, append(configs, "confluent.value.subject.name.strategy=RecordNameStrategy")...)
	defer c.delete(topic)
	request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
	c.warmPageCache(roundBytes)
	before := c.cpu()
	o := c.drive(slices.Repeat([]stream{{0, request}}, 4), 5)
	megabytes := float64(len(batch)*len(o.latencies)) / 1e6
	return megabytes / o.seconds, megabytes / (c.cpu() - before)
}
