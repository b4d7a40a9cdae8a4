package nodetest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestEndTransactionWithoutCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		node := quiretest.Start(t, quiretest.OnNetwork(network), quiretest.WithTopic("t", 1))
		cl, err := kgo.NewClient(kgo.SeedBrokers(node.Addr()), kgo.Dialer(network.DialContext), kgo.TransactionalID("x"))
		must.Succeed(t, err)
		defer cl.Close()
		write := func() {
			must.Succeed(t, cl.BeginTransaction())
			must.Succeed(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		}
		write()
		must.Succeed(t, client.EndTransaction(t.Context(), cl, kgo.TryCommit, time.Minute))

		write()
		must.Succeed(t, node.Close(t.Context()))
		began := time.Now()
		err = client.EndTransaction(t.Context(), cl, kgo.TryCommit, time.Minute)
		if waited := time.Since(began); !client.Is(err, kerr.RequestTimedOut) || waited != time.Minute {
			t.Errorf("after %v: %v", waited, err)
		}
	})
}

// A transaction is committed, although its records were taken before the client has stored what it knows of their topic.
// franz-go aborted such a transaction before 1.22.6, and reported no error.
func TestEndTransactionOfNewTopic(t *testing.T) {
	address := quiretest.Start(t).Addr()
	release := make(chan struct{})
	// The second record's partition is chosen late, and wrong: until then the client's table of topics has no partitions.
	partitioner := kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
		return func(r *kgo.Record, _ int) int {
			if string(r.Value) == "taken" {
				return 0
			}
			<-release
			return -1
		}
	})
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation(), kgo.TransactionalID("x"),
		kgo.RecordPartitioner(partitioner), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, _, err := cl.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	taken, refused := make(chan error, 1), make(chan error, 1)
	cl.Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte("taken")}, func(_ *kgo.Record, err error) { taken <- err })
	cl.Produce(t.Context(), &kgo.Record{Topic: "t", Value: []byte("refused")}, func(_ *kgo.Record, err error) { refused <- err })
	time.AfterFunc(200*time.Millisecond, func() { close(release) })
	if err := <-taken; err != nil {
		t.Fatal(err)
	}
	if err := cl.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if err := <-refused; err == nil {
		t.Error("a record without a partition was taken")
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if got := reader.PollFetches(ctx).Records(); len(got) != 1 || string(got[0].Value) != "taken" {
		t.Errorf("committed: %v", got)
	}
}
