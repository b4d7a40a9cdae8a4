package simulation

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	pipelineTopic      = "pipeline"
	pipelinePartitions = 3
	// inFlightMax is how many batches of a producer a partition remembers.
	inFlightMax  = 5
	batchRecords = 2
)

// A pipeline is an idempotent producer with several requests in flight on a connection, each for several partitions.
// It is the topic's only producer, so a record's offset, sequence number and value are the same.
type pipeline struct {
	*workload
	random       *rand.Rand
	p            producer
	sent         [pipelinePartitions]int // batches
	acknowledged [pipelinePartitions]int
}

// pipelineClient creates the topic. The first two partitions start with the same leader.
func (w *workload) pipelineClient(replicas func() []int32) func() func() {
	shared := replicas()
	w.must(w.createPartitions(pipelineTopic, [][]int32{shared, shared, replicas()}, "segment.ms=4000"))
	return (&pipeline{workload: w, random: w.newRandom()}).write
}

func (l *pipeline) write() func() {
	var err error
	for l.p, err = l.initProducer(l.leader(pipelineTopic), nil); err != nil && l.pause(100); {
		l.p, err = l.initProducer(l.leader(pipelineTopic), nil)
	}
	for l.pause(500) {
		for i, done := range l.acknowledged {
			l.sent[i] = min(l.sent[i]+l.random.IntN(inFlightMax+1), done+inFlightMax)
		}
		l.flush()
	}
	return l.check
}

// flush sends every batch that is not acknowledged, to one leader after the other.
func (l *pipeline) flush() {
	byLeader := map[int32][]int32{}
	for i := range int32(pipelinePartitions) {
		if leader := l.partitionAt(pipelineTopic, i).Leader; leader >= 0 && l.acknowledged[i] < l.sent[i] {
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	for leader, partitions := range byLeader {
		_ = l.exchange(leader, partitions) // the next flush retries
	}
}

func (l *pipeline) exchange(leader int32, partitions []int32) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), requestTimeout)
	defer cancel()
	conn, err := l.dialer.Dial(ctx, "tcp", address(leader, brokerPort))
	if err != nil {
		return err
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })
	watches := map[int32]isrWatch{}
	for _, i := range partitions {
		watches[i] = l.watchISR(leader, pipelineTopic, i)
	}
	first, requests := l.acknowledged, l.requests(partitions)
	for n, req := range requests {
		if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(n))); err != nil {
			return err
		}
	}
	if l.random.IntN(3) == 0 { // it gives up early, and retries batches that the broker may have
		requests = requests[:l.random.IntN(len(requests))]
	}
	for n, req := range requests {
		resp, err := readResponse(conn, req, int32(n))
		if err != nil {
			return err
		}
		for _, answer := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
			if answer.ErrorCode != 0 {
				continue
			}
			i, batch := answer.Partition, first[answer.Partition]+n
			if answer.BaseOffset != int64(batch*batchRecords) {
				l.t.Errorf("SAFETY: %s-%d: batch %d is acknowledged at offset %d", pipelineTopic, i, batch, answer.BaseOffset)
			}
			watches[i].expectOffset(answer.BaseOffset + batchRecords - 1)
			l.acknowledged[i] = batch + 1 // the batches before it are in the log too
		}
	}
	return nil
}

// requests returns one request for the oldest open batch of each partition, one for the next, and so on.
func (l *pipeline) requests(partitions []int32) (all []*kmsg.ProduceRequest) {
	for n := range inFlightMax {
		topic := kmsg.ProduceRequestTopic{Topic: pipelineTopic}
		for _, i := range partitions {
			if batch := l.acknowledged[i] + n; batch < l.sent[i] {
				topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: i, Records: l.batch(i, batch)})
			}
		}
		if len(topic.Partitions) > 0 {
			all = append(all, &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 3500, Topics: []kmsg.ProduceRequestTopic{topic}})
		}
	}
	return all
}

func pipelineValue(partition int32, offset int) string { return fmt.Sprint(partition, "/", offset) }

func (l *pipeline) batch(partition int32, n int) []byte {
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = l.p.id, l.p.epoch, int32(n*batchRecords)
	for i := range batchRecords {
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(pipelineValue(partition, n*batchRecords+i))})
	}
	batch, err := b.Batch(nil)
	if err != nil {
		l.t.Error(err)
	}
	return batch
}

func readResponse(conn net.Conn, req kmsg.Request, correlation int32) (kmsg.Response, error) {
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil, err
	}
	return peer.DecodeResponse(req, correlation, frame)
}

// check expects every batch exactly once and in order, on every replica.
func (l *pipeline) check() {
	l.await("every batch of the pipeline is acknowledged, and on all replicas", func() bool {
		l.flush()
		return l.acknowledged == l.sent && l.healthy()
	})
	for i := range int32(pipelinePartitions) {
		for id, own := range l.openLogs(pipelineTopic, i) {
			records, err := readLog(own.log, 0)
			l.must(err)
			for n, r := range records {
				if r.offset != int64(n) || r.value != pipelineValue(i, n) {
					l.violation("%s-%d: record %d on broker %d is %+v", pipelineTopic, i, n, id, r)
				}
			}
			if want := l.sent[i] * batchRecords; len(records) != want {
				l.violation("%s-%d: broker %d has %d of %d records", pipelineTopic, i, id, len(records), want)
			}
			l.checkProducers(id, own.log, records)
		}
	}
}
