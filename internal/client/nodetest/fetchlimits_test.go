package nodetest

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A limitSpy notes a fetch that allows a partition 2 MiB. That field follows a log start offset of -1.
type limitSpy struct {
	net.Conn
	seen *atomic.Bool
}

func (c limitSpy) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("\xff\xff\xff\xff\x00\x20\x00\x00")) {
		c.seen.Store(true)
	}
	return c.Conn.Write(p)
}

// franz-go does not promise this, so a new version of it could break the test.
func TestARaisedLimitReachesAPartitionThatDoesNotAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		cluster := quiretest.StartCluster(t, 1, quiretest.OnNetwork(network))
		cluster.CreateTopic("t", 1)
		var seen atomic.Bool
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			conn, err := network.DialContext(ctx, kind, address)
			return limitSpy{conn, &seen}, err
		}
		config := must.Get(client.Properties{"bootstrap.servers": cluster.Addrs()[0]}.ConsumerConfig(client.Unobserved, "test"))
		consumer := must.Get(config.NewConsumer(kgo.ConsumeTopics("t"), kgo.Dialer(dial)))
		defer consumer.Close()
		raised := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			consumer.PollRecords(ctx, 0)
			return seen.Load()
		}
		if raised() {
			t.Fatal("the limit grew without a fragment")
		}
		budget := consumer.OptValue(kgo.WithDecompressor)
		for range 20 { // responses with a small batch and a fragment
			budget.(kgo.HookBrokerRead).OnBrokerRead(kgo.BrokerMetadata{}, kmsg.Fetch.Int16(), 1<<20, 0, 0, nil)
			budget.(kgo.HookFetchBatchRead).OnFetchBatchRead(kgo.BrokerMetadata{}, "t", 0,
				kgo.FetchBatchMetrics{NumRecords: 1, CompressedBytes: 200, UncompressedBytes: 200})
		}
		if !raised() {
			t.Error("the fetch session keeps the old limit")
		}
	})
}
