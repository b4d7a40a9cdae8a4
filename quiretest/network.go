package quiretest

import (
	"context"
	"net"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/record"
)

// A Network carries connections in memory, so nodes and clients can run in a [testing/synctest] bubble.
// Use it either inside one bubble or outside all.
type Network struct{ network memnet.Network }

// NewNetwork returns a network with no nodes. It needs no cleanup.
func NewNetwork() *Network {
	record.StopPooling()
	return &Network{}
}

// DialContext connects to a node on the network. It fits kgo.Dialer, kafka-go's dialers and http.Transport.
func (n *Network) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return n.network.DialContext(ctx, network, address)
}

// Dial is DialContext without a context. With it, a Network fits Sarama's Net.Proxy.Dialer.
func (n *Network) Dial(network, address string) (net.Conn, error) {
	return n.DialContext(context.Background(), network, address)
}

// OnNetwork opens all listeners on n instead of the operating system's network. It also changes defaults so that fake
// time passes quickly: checkpoints, disk checks and idle cleaners run less often, internal topics have one partition,
// and no disk space is reserved. [With] overrides each of these.
//
// A node in a [testing/synctest] bubble needs this option, because sockets stop the bubble's clock. In a bubble:
//   - Close clients before a long sleep, because every timer that fires costs real time.
//   - The nodes of a cluster exchange heartbeats ten times a second, so let minutes pass there, not days.
//   - S3, OAuth and Kerberos servers are not reached through n.
//   - To consume zstd batches with franz-go, use 1.22.6 or later. The decoder of 1.22.3 has a finalizer that crashes the test.
//   - For Sarama, first set UseNilMetrics of github.com/rcrowley/go-metrics. Its meters use a real ticker, which hangs the bubble.
func OnNetwork(n *Network) Option {
	return func(o *quire.Options) {
		o.TestHooks.Network = &n.network
		const hour = "3600000"
		for key, value := range map[string]string{
			"disk.reserve.bytes":                            "0",
			"disk.check.interval.ms":                        hour,
			"log.flush.offset.checkpoint.interval.ms":       hour,
			"log.flush.start.offset.checkpoint.interval.ms": hour,
			"replica.high.watermark.checkpoint.interval.ms": hour,
			"log.cleaner.backoff.ms":                        "300000",
			"offsets.topic.num.partitions":                  "1",
			"transaction.state.log.num.partitions":          "1",
			"share.coordinator.state.topic.num.partitions":  "1",
		} {
			if _, set := o.Properties[key]; !set {
				o.Properties[key] = value
			}
		}
	}
}
