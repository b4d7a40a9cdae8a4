package nodetest

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/quiretest"
)

// A cuttingConn cuts the records of partition 1 at the limit that its fetch session has, as a node of 0.7.0 does if others are busy.
type cuttingConn struct {
	net.Conn
	limit, fetchVersion, cuts *atomic.Int32
	unread                    bytes.Buffer
}

func (c *cuttingConn) Write(p []byte) (int, error) {
	r := wire.Reader{Src: p[4:]}
	key, version, _ := r.Int16(), r.Int16(), r.Int32()
	if key == kmsg.Fetch.Int16() {
		r.NullableString()
		r.SkipTags()
		req := kmsg.FetchRequest{Version: version}
		if err := req.ReadFrom(r.Src); err != nil {
			return 0, err
		}
		c.fetchVersion.Store(int32(version))
		for _, topic := range req.Topics {
			for _, partition := range topic.Partitions {
				if partition.Partition == 1 {
					c.limit.Store(partition.PartitionMaxBytes)
				}
			}
		}
	}
	return c.Conn.Write(p)
}

func (c *cuttingConn) Read(p []byte) (int, error) {
	if c.unread.Len() == 0 {
		frame, err := kafkatest.ReadFrame(c.Conn)
		if err != nil {
			return 0, err
		}
		if version := c.fetchVersion.Load(); version > 0 {
			if frame, err = c.cut(frame, int16(version)); err != nil {
				return 0, err
			}
		}
		c.unread.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	}
	return c.unread.Read(p)
}

func (c *cuttingConn) cut(frame []byte, version int16) ([]byte, error) {
	const headerBytes = 5
	resp := kmsg.FetchResponse{Version: version}
	if err := resp.ReadFrom(frame[headerBytes:]); err != nil {
		return nil, err
	}
	for _, topic := range resp.Topics {
		for i, p := range topic.Partitions {
			if limit := int(c.limit.Load()); p.Partition == 1 && len(p.RecordBatches) > limit {
				topic.Partitions[i].RecordBatches = p.RecordBatches[:limit]
				c.cuts.Add(1)
			}
		}
	}
	return resp.AppendTo(bytes.Clone(frame[:headerBytes])), nil
}

// franz-go does not promise to send a partition's limit again after an error, so a new version of it could break the test.
func TestAConsumerGetsABatchThatTheBrokerCuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 3 << 20
		network := quiretest.NewNetwork()
		address := quiretest.Start(t, quiretest.OnNetwork(network), quiretest.WithTopic("t", 2, "max.message.bytes=4000000")).Addr()
		producer := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(network.DialContext), kgo.ProducerBatchMaxBytes(2*size),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner())))
		defer producer.Close()
		must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 1, Value: make([]byte, size)}).FirstErr())

		var limit, cuts atomic.Int32
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			conn, err := network.DialContext(ctx, kind, address)
			return &cuttingConn{Conn: conn, limit: &limit, cuts: &cuts, fetchVersion: new(atomic.Int32)}, err
		}
		config := must.Get(client.Properties{"bootstrap.servers": address}.ConsumerConfig(client.Unobserved, "test"))
		consumer := must.Get(config.NewConsumer(kgo.ConsumeTopics("t"), kgo.Dialer(dial)))
		defer consumer.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // each pause lasts for a fetch of the idle partition
		defer cancel()
		for read := 0; read == 0; {
			fetches := consumer.PollRecords(ctx, 0)
			must.Succeed(t, fetches.Err())
			read = fetches.NumRecords()
		}
		if cuts.Load() == 0 {
			t.Error("no response was cut")
		}
	})
}
