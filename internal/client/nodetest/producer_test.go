package nodetest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A crashingConn ends instead of answering a Metadata request, as long as crashes are left.
type crashingConn struct {
	net.Conn
	crashes *atomic.Int32
	crashed atomic.Bool
}

func (c *crashingConn) Write(request []byte) (int, error) {
	if key := kmsg.Key(binary.BigEndian.Uint16(request[4:])); key == kmsg.Metadata && c.crashes.Add(-1) >= 0 {
		c.crashed.Store(true)
	}
	return c.Conn.Write(request)
}

func (c *crashingConn) Read(p []byte) (int, error) {
	if c.crashed.Load() {
		return 0, io.EOF
	}
	return c.Conn.Read(p)
}

func TestAProducerRetriesWhenANewConnectionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		cluster := quiretest.StartCluster(t, 1, quiretest.OnNetwork(network))
		cluster.CreateTopic("t", 1)
		var crashes atomic.Int32
		properties := client.Properties{"bootstrap.servers": cluster.Addrs()[0], "linger.ms": "30000"}
		config := must.Get(properties.ProducerConfig(client.Unobserved, "test"))
		dialer := kgo.Dialer(func(ctx context.Context, kind, address string) (net.Conn, error) {
			conn, err := network.DialContext(ctx, kind, address)
			return &crashingConn{Conn: conn, crashes: &crashes}, err
		})
		producer := must.Get(config.NewClient(dialer))
		defer producer.Close()

		must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		result := make(chan error, 1)
		producer.Produce(t.Context(), &kgo.Record{Topic: "t"}, func(_ *kgo.Record, err error) { result <- err })
		crashes.Store(3)
		producer.ForceMetadataRefresh() // while the record lingers
		if err := <-result; err != nil || crashes.Load() >= 0 {
			t.Errorf("the record has the error %v, with %d crashes left", err, crashes.Load())
		}
	})
}

func TestAProducerReportsAtOnceThatAListenerHasNoTLS(t *testing.T) {
	cluster := quiretest.StartCluster(t, 1)
	properties := client.Properties{"bootstrap.servers": cluster.Addrs()[0], "security.protocol": "SSL", "max.block.ms": "10000"}
	producer := must.Get(must.Get(properties.ProducerConfig(client.Unobserved, "test")).NewProducer())
	defer producer.Client.Close()
	result := make(chan error, 1)
	producer.Send(t.Context(), &kgo.Record{Topic: "t"}, func(_ *kgo.Record, err error) { result <- err })
	if err := <-result; !client.IsHandshakeFailure(err) {
		t.Errorf("got %v", err)
	}
}
