package tables_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

// Two writers follow twenty topics, which are created while they run. Each call to the store takes 50 ms, and a broker is killed.
func TestARecordHasItsRowWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guardtest.Expect(t, guardtest.Kill...)
		network, b := quiretest.NewNetwork(), newBucket()
		nodes := quiretest.StartCluster(t, 3, quiretest.OnNetwork(network), quiretest.With("offsets.topic.num.partitions", "1"))
		pool := peer.NewPool(&peer.Dialer{Dial: network.DialContext, ClientID: "tables", Silence: time.Minute})
		defer pool.Close()
		producer := must.Get(kgo.NewClient(kgo.SeedBrokers(nodes.Addrs()...), kgo.Dialer(network.DialContext)))
		defer producer.Close()
		slow := connection{b, func(call func() error) error {
			time.Sleep(50 * time.Millisecond)
			return call()
		}}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range 2 {
			writer := must.Get(tables.Start(ctx, tables.Options{
				Store: slow, Cluster: transfer.NewCluster(pool, nodes.Addrs()), Keep: tables.Forever, Now: time.Now,
				Chooses:  func(name string) bool { return strings.HasPrefix(name, "topic-") },
				Registry: func(context.Context) (*serde.Registry, error) { return nil, nil },
			}))
			running.Go(func() { writer.Run(ctx) })
		}
		var topics []string
		for i := range 20 {
			topics = append(topics, fmt.Sprint("topic-", i))
			nodes.CreateTopic(topics[i], 1)
		}
		for round := 1; round <= 3; round++ {
			for _, topic := range topics {
				must.Succeed(t, producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v")}).FirstErr())
			}
			if round == 2 {
				nodes.Kill(1)
			}
			time.Sleep(time.Minute)
			b.mu.Lock()
			seen := b.clone()
			b.mu.Unlock()
			for _, topic := range topics {
				if rows := must.Get(seen.rows(must.Get(seen.current(topic)))); len(rows) != round {
					t.Errorf("a minute after record %d, table %s has %q", round, topic, rows)
				}
			}
		}
	})
}
