package nodetest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestFetchBudgetBoundsMemoryAndLosesNothing(t *testing.T) {
	const records, partitions, size = 120, 4, 512 << 10
	address := quiretest.Start(t, quiretest.With("num.partitions", "4")).Addr()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	value := make([]byte, size)
	for i := range int32(records) {
		if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: i % partitions, Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	config, err := client.Properties{"bootstrap.servers": address}.ConsumerConfig(client.Unobserved, "test")
	if err != nil {
		t.Fatal(err)
	}
	consumer, err := config.NewConsumer(kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	var next [partitions]int64
	for read := 0; read < records; {
		fetches := consumer.PollRecords(ctx, 0)
		if n := fetches.NumRecords() * size; n > client.FetchBudgetBytes+size || ctx.Err() != nil || client.FetchFatal("", fetches) != nil {
			t.Fatalf("after %d records: %d bytes at once, %v", read, n, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next[r.Partition] {
				t.Fatalf("partition %d: offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
			read++
		}
	}
}

// The budget ends the decoding of a response with an error, after which franz-go would pause as after a failure.
func TestFetchBudgetCausesNoPauseAndNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records, size = 120, 512 << 10
		network := quiretest.NewNetwork()
		address := quiretest.Start(t, quiretest.OnNetwork(network), quiretest.WithTopic("t", 1)).Addr()
		producer := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(network.DialContext),
			kgo.ProducerBatchCompression(kgo.Lz4Compression())))
		defer producer.Close()
		for range records {
			must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, size)}).FirstErr())
		}
		config := must.Get(client.Properties{"bootstrap.servers": address}.ConsumerConfig(client.Unobserved, "test"))
		consumer := must.Get(config.NewConsumer(kgo.ConsumeTopics("t"), kgo.Dialer(network.DialContext)))
		defer consumer.Close()
		first := consumer.PollRecords(t.Context(), 0)
		must.Succeed(t, first.Err())
		if first.NumRecords() != client.FetchBudgetBytes/size {
			t.Fatalf("the budget did not end the first poll, which has %d records", first.NumRecords())
		}
		began := time.Now()
		if next := consumer.PollRecords(t.Context(), 0); next.NumRecords() == 0 || time.Since(began) > 10*time.Millisecond {
			t.Errorf("%d records after %v", next.NumRecords(), time.Since(began))
		}
	})
}
