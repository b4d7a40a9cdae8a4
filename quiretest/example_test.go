package quiretest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/quiretest"
)

// These examples are tests, because quiretest needs a testing.TB. Run them with: go test -run Example ./quiretest

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A day of retention passes on the fake clock.
func TestExampleRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		node := quiretest.Start(t, quiretest.OnNetwork(network), quiretest.WithTopic("orders", 1, "retention.ms=86400000"))
		client, err := kgo.NewClient(kgo.SeedBrokers(node.Addr()), kgo.Dialer(network.DialContext),
			kgo.MetadataMaxAge(time.Hour), kgo.ConnIdleTimeout(15*time.Minute)) // fewer timers make the day faster
		check(t, err)
		defer client.Close()
		check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())

		for want, wait := range []time.Duration{23 * time.Hour, 2 * time.Hour} {
			time.Sleep(wait)
			offsets, err := kadm.NewClient(client).ListStartOffsets(t.Context(), "orders")
			check(t, err)
			if got := offsets["orders"][0].Offset; got != int64(want) {
				t.Fatalf("the log starts at %d, want %d", got, want)
			}
		}
	})
}

// An idempotent producer writes a record once, although it loses two responses.
// MetadataMinAge is low because franz-go refreshes its metadata before most retries, by default at most every 5 seconds.
func TestExampleLostResponse(t *testing.T) {
	var faults quiretest.Faults
	node := quiretest.Start(t, quiretest.WithFaults(&faults), quiretest.WithTopic("orders", 1))
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addr()), kgo.RetryBackoffFn(func(int) time.Duration { return 0 }), kgo.MetadataMinAge(10*time.Millisecond))
	check(t, err)
	defer client.Close()

	lost := faults.Inject(quiretest.Fault{API: kmsg.Produce, Times: 2, AfterHandling: true, Disconnect: true})
	record, err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).First()
	check(t, err)
	if record.Offset != 0 || lost.Hits() != 2 {
		t.Fatalf("offset %d after %d lost responses", record.Offset, lost.Hits())
	}
}

// A producer goes on while each node of a cluster is killed in turn.
func TestExampleFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		cluster := quiretest.StartCluster(t, 3, quiretest.OnNetwork(network), quiretest.WithTopic("orders", 1))
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(network.DialContext))
		check(t, err)
		defer client.Close()

		for i := range 3 {
			cluster.Kill(i + 1)
			record, err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).First()
			check(t, err)
			if record.Offset != int64(i) {
				t.Fatalf("record %d has offset %d", i, record.Offset)
			}
			cluster.Restart(i + 1)
			time.Sleep(10 * time.Second) // it rejoins the ISR
		}
	})
}

// A client logs in over TLS, and may write only what an ACL allows.
func TestExampleLogin(t *testing.T) {
	cluster := quiretest.StartCluster(t, 1, quiretest.WithTopic("orders", 1), quiretest.WithTopic("salaries", 1),
		quiretest.WithTLS(), quiretest.WithUser("shop", "secret"),
		quiretest.WithACLs(quiretest.ACL{User: "shop", Operations: []string{"producer"}, Topic: "orders"}))
	client, err := kgo.NewClient(cluster.ClientOptions("shop")...)
	check(t, err)
	defer client.Close()

	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	err = client.ProduceSync(t.Context(), &kgo.Record{Topic: "salaries"}).FirstErr()
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatalf("writing to salaries: %v", err)
	}
}

// A consumer that commits when it revokes its partitions reads no record twice.
func TestExampleRebalance(t *testing.T) {
	cluster := quiretest.StartCluster(t, 1, quiretest.WithTopic("orders", 1))
	client, err := kgo.NewClient(cluster.ClientOptions("", kgo.DefaultProduceTopic("orders"),
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.HeartbeatInterval(100*time.Millisecond), kgo.DisableAutoCommit(),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, _ map[string][]int32) {
			if err := client.CommitUncommittedOffsets(ctx); err != nil && t.Context().Err() == nil {
				t.Error(err)
			}
		}))...)
	check(t, err)
	t.Cleanup(client.Close)

	for _, order := range []string{"tea", "milk"} {
		check(t, client.ProduceSync(t.Context(), kgo.StringRecord(order)).FirstErr())
		if records := client.PollFetches(t.Context()).Records(); len(records) != 1 || string(records[0].Value) != order {
			t.Fatalf("read %v, want only %s", records, order)
		}
		cluster.Rebalance("billing")
		cluster.WaitForGroup("billing", 1)
	}
}

// Two tests share a broker. The second finds it running, although the first has killed it.
func TestExampleSharedCluster(t *testing.T) {
	shared := quiretest.StartCluster(t, 1, quiretest.WithTopic("orders", 1))
	t.Run("an outage", func(t *testing.T) {
		cluster := shared.Share(t)
		cluster.Kill(cluster.Leader("orders", 0))
	})
	t.Run("an order", func(t *testing.T) {
		cluster := shared.Share(t)
		client, err := kgo.NewClient(cluster.ClientOptions("")...)
		check(t, err)
		defer client.Close()
		check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		if records := cluster.Records("orders", 1); len(records) != 1 {
			t.Fatalf("orders has %d records", len(records))
		}
	})
}

// A consumer decodes an Avro record by the schema that the record names.
func TestExampleAvro(t *testing.T) {
	const schema = `{"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]}`
	cluster := quiretest.StartCluster(t, 1, quiretest.WithTopic("orders", 1))
	registry, err := sr.NewClient(sr.URLs(cluster.SchemaRegistryURLs()...), sr.HTTPClient(cluster.SchemaRegistryHTTPClient("")))
	check(t, err)
	client, err := kgo.NewClient(cluster.ClientOptions("", kgo.DefaultProduceTopic("orders"), kgo.ConsumeTopics("orders"))...)
	check(t, err)
	defer client.Close()

	var header sr.ConfluentHeader
	registered, err := registry.CreateSchema(t.Context(), "orders-value", sr.Schema{Schema: schema})
	check(t, err)
	value, err := header.AppendEncode(nil, registered.ID, nil)
	check(t, err)
	value, err = avro.MustParse(schema).AppendEncode(value, map[string]any{"item": "tea"})
	check(t, err)
	check(t, client.ProduceSync(t.Context(), kgo.SliceRecord(value)).FirstErr())

	// The rest stands for your consumer.
	fetches := client.PollFetches(t.Context())
	check(t, fetches.Err())
	id, payload, err := header.DecodeID(fetches.Records()[0].Value)
	check(t, err)
	writer, err := registry.SchemaByID(t.Context(), id)
	check(t, err)
	var order map[string]any
	_, err = avro.MustParse(writer.Schema).Decode(payload, &order)
	check(t, err)
	if order["item"] != "tea" {
		t.Fatalf("read %v", order)
	}
}
