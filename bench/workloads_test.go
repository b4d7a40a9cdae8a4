package bench

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"hash/crc32"
	random "math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
)

// A workload runs one round on a cluster and leaves no topic behind.
type workload func(c *cluster) []figure

// scratchTopic creates a topic for one round.
func (c *cluster) scratchTopic(partitions int, configs ...string) (name string, remove func()) {
	name = rand.Text()
	c.create(name, int32(partitions), 0, configs...)
	return name, func() { c.delete(name) }
}

func (c *cluster) delete(topics ...string) {
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000}
	for i := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &topics[i]})
	}
	resp, err := req.RequestWith(c.b.Context(), c.nodes[0])
	c.must(err)
	for _, topic := range resp.Topics {
		c.mustApply(topic.ErrorCode, kerr.UnknownTopicOrPartition)
	}
	time.Sleep(300*time.Millisecond + 2*time.Millisecond*time.Duration(len(topics))) // the files are removed
}

// compressedBatch is about 1 MiB of 1 KiB records before compression. The values are JSON text.
func compressedBatch(codec record.Codec) ([]byte, error) {
	var plain []byte
	const count = 1000
	r, now := random.New(random.NewPCG(1, 2)), time.Now().UnixMilli()
	for i := range int32(count) {
		rec := kmsg.Record{OffsetDelta: i}
		for len(rec.Value) < 1000 {
			rec.Value = fmt.Appendf(rec.Value, `{"order":%d,"customer":"c-%x","quantity":%d},`, r.IntN(1e6), r.IntN(5000), r.IntN(9))
		}
		rec.Length = int32(len(rec.AppendTo(nil)) - 1)
		plain = rec.AppendTo(plain)
	}
	body, err := record.Compress(nil, plain, codec, record.DefaultLevel)
	batch := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, Attributes: int16(codec), LastOffsetDelta: count - 1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: count, Records: body}
	batch.Length = int32(len(batch.AppendTo(nil)) - 12)
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil), err
}

// produceRound sends a batch with acks=all to up to 16 partitions.
func (c *cluster) produceRound(batch []byte, conns, inFlight int, configs ...string) outcome {
	partitions := min(conns, 16)
	topic, remove := c.scratchTopic(partitions, configs...)
	defer remove()
	streams := make([]stream, conns)
	for i := range streams {
		p := i % partitions
		streams[i] = stream{p % len(c.nodes), &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
			{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(p), Records: batch}}},
		}}}
	}
	c.warmPageCache(min(roundBytes, len(batch)*100_000))
	return c.drive(streams, inFlight)
}

func produceBatches(batch []byte, conns, inFlight int) workload {
	return func(c *cluster) []figure {
		o := c.produceRound(batch, conns, inFlight)
		return append(o.perByte(len(batch)*len(o.latencies)), o.p99())
	}
}

func produceCompressed(codec record.Codec) workload {
	return func(c *cluster) []figure {
		batch, err := compressedBatch(codec)
		c.must(err)
		return produceBatches(batch, 4, 2)(c)
	}
}

func oneRecord() []byte { return pack(1025, 1024) }

func fsyncEachRecord(c *cluster) []figure {
	return c.produceRound(oneRecord(), 16, 1, "flush.messages=1").perRequest()
}

func manyConnections(c *cluster) []figure {
	for range 900 {
		defer c.connect(0).Close()
	}
	return c.produceRound(oneRecord(), 100, 1).perRequest()
}

// produceIdempotent writes 1 KiB records with franz-go's default batching.
func produceIdempotent(secure bool) workload {
	return func(c *cluster) []figure {
		topic, remove := c.scratchTopic(15)
		defer remove()
		options := []kgo.Opt{kgo.SeedBrokers(c.nodes[0].addr), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression())}
		if secure {
			options = append(options, kgo.SeedBrokers(c.tlsAddress(0)), kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true}))
		}
		cl, err := kgo.NewClient(options...)
		c.must(err)
		defer cl.Close()
		ctx, value, bytes := c.b.Context(), make([]byte, 1024), 0
		c.must(cl.ProduceSync(ctx, kgo.SliceRecord(value)).FirstErr())
		c.warmPageCache(roundBytes)
		o := c.measure(func() {
			acks := kgo.AbortingFirstErrPromise(cl)
			for end := time.Now().Add(roundTime); bytes < roundBytes/len(c.nodes) && time.Now().Before(end); bytes += len(value) {
				cl.Produce(ctx, kgo.SliceRecord(value), acks.Promise())
			}
			c.must(acks.Err())
		})
		return o.perByte(bytes)
	}
}

// fetchCached has eight consumers fetch from a partition each.
func fetchCached(size int32) workload {
	return func(c *cluster) []figure {
		streams := make([]stream, 8)
		topic, remove := c.scratchTopic(len(streams))
		defer remove()
		conn := c.connect(0)
		defer conn.Close()
		for i := range streams {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes = int32(i), size
			c.must(pipeline(conn, topic, p.Partition, pack(16<<10, 1000), max(128, int(size>>13))))
			streams[i].request = &kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: size, SessionEpoch: -1,
				Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}}
		}
		o := c.drive(streams, 1)
		return append(o.perByte(int(size)*len(o.latencies)), o.p99())
	}
}

// commitOffsets has 64 groups without members commit one partition each.
func commitOffsets(c *cluster) []figure {
	topic, remove := c.scratchTopic(1)
	defer remove()
	streams := make([]stream, 64)
	for i := range streams {
		group := fmt.Sprint("group-", i)
		c.await(func(ctx context.Context) bool {
			found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).RequestWith(ctx, c.nodes[0])
			c.must(err)
			if streams[i].node = int(found.Coordinators[0].NodeID); found.Coordinators[0].ErrorCode != 0 {
				return false
			}
			loaded, err := (&kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}}).RequestWith(ctx, c.nodes[streams[i].node])
			c.must(err)
			return loaded.Groups[0].ErrorCode == 0
		})
		streams[i].request = &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: -1}}}}}
	}
	return c.drive(streams, 1).perRequest()
}

// transactions has eight producers commit transactions of four records each.
func transactions(c *cluster) []figure {
	c.createWritten("t", 8, nil)
	defer c.delete("t")
	producers := make([]*kgo.Client, 8)
	for i := range producers {
		producers[i] = c.producer(kgo.TransactionalID(fmt.Sprint("producer-", i)), kgo.ProducerLinger(0))
		defer producers[i].Close()
		c.must(c.transact(producers[i], i)) // gets the producer id
	}
	return c.transactionRound(producers)
}

// createTopics creates 1,000 topics, 100 in a request, and waits until all answer ListOffsets.
func createTopics(c *cluster) []figure {
	var names []string
	var topics []kmsg.CreateTopicsRequestTopic
	ends := &kmsg.ListOffsetsRequest{ReplicaID: -1}
	for range 1000 {
		name := rand.Text()
		names = append(names, name)
		topics = append(topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
		ends.Topics = append(ends.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}})
	}
	defer c.delete(names...)
	o := c.measure(func() {
		for some := range slices.Chunk(topics, 100) {
			_, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: some}).RequestWith(c.b.Context(), c.nodes[0])
			c.must(err)
		}
		c.write(0, names[len(names)-1], 0) // cheaper to poll than all of them
		c.await(func(ctx context.Context) bool {
			resp, err := ends.RequestWith(ctx, c.nodes[0])
			c.must(err)
			return !slices.ContainsFunc(resp.Topics, func(t kmsg.ListOffsetsResponseTopic) bool { return t.Partitions[0].ErrorCode != 0 })
		})
	})
	return []figure{{"s", o.seconds}}
}
