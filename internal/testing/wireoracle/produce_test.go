package wireoracle

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer is idempotent or transactional.
type producer struct {
	transactionalID *string
	protocol        protocol
	timeoutMillis   int32

	id        int // an index of client.producerIDs
	epoch     int16
	sequences map[*partition]int32
	added     []*partition // to its transaction
	sent      []write      // its last writes
	zombie    *producer    // itself in its previous epoch
}

// A protocol is the request versions that go with a transaction version, each as the first and the last.
type protocol struct {
	produce, offsetCommit, end [2]int16
	addsPartitions             bool // the client does, and not the broker
}

var (
	noTransactions = protocol{produce: [2]int16{3, 13}}
	transactionsV1 = protocol{produce: [2]int16{3, 11}, offsetCommit: [2]int16{0, 4}, end: [2]int16{0, 4}, addsPartitions: true}
	transactionsV2 = protocol{produce: [2]int16{12, 13}, offsetCommit: [2]int16{5, 6}, end: [2]int16{5, 5}}
)

const longTimeoutMillis = 900_000

func (h *history) newProducer(protocol protocol, timeoutMillis int32) *producer {
	pr := &producer{protocol: protocol, timeoutMillis: timeoutMillis}
	if protocol != noTransactions {
		pr.transactionalID = new(h.newName("txn"))
	}
	h.initProducer(pr, false)
	pr.zombie = nil
	return pr
}

func (pr *producer) enterEpoch(id int, epoch int16) {
	zombie := *pr
	zombie.zombie, zombie.sequences, zombie.sent = nil, maps.Clone(pr.sequences), slices.Clone(pr.sent)
	pr.id, pr.epoch, pr.zombie = id, epoch, &zombie
	pr.sequences, pr.added = map[*partition]int32{}, nil
}

// A write is a Produce request without the ids of a cluster. The producer id of its batch is an index of client.producerIDs.
type write struct {
	version         int16
	transactionalID *string
	partition       *partition
	batch           batch
	leaderEpoch     int32 // of the partition when a producer with an id made the batch
}

func (w write) build(c *client) kmsg.Request {
	if w.batch.ProducerID >= 0 {
		w.batch.ProducerID = c.producerIDs[w.batch.ProducerID]
	}
	return &kmsg.ProduceRequest{
		Version: w.version, TransactionID: w.transactionalID, Acks: -1, TimeoutMillis: longWaitMillis,
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: w.partition.topic, TopicID: c.topicIDs[w.partition.topic],
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: w.partition.index, Records: w.batch.encode()}},
		}},
	}
}

func (h *history) write(broker int32, w write) (appended bool, code int16) {
	r := both[*kmsg.ProduceResponse](h, broker, w.build).Topics[0].Partitions[0]
	if r.ErrorCode != 0 {
		return false, r.ErrorCode
	}
	if r.BaseOffset < w.partition.end {
		h.note("a duplicate batch", true)
		return false, 0
	}
	w.partition.end, w.partition.changed = r.BaseOffset+int64(w.batch.NumRecords), true
	return true, 0
}

// append writes a batch that must be accepted.
func (h *history) append(p *partition, b batch) {
	if appended, code := h.write(p.leader, write{version: h.version(kmsg.Produce, 3, 13), partition: p, batch: b}); !appended {
		h.Fatalf("%+v refused a batch with the code %d", *p, code)
	}
}

func (h *history) produceWithoutID() {
	w := write{version: h.version(kmsg.Produce, 3, 13), partition: h.anyTarget(), batch: h.unevenBatch()}
	switch h.IntN(40) {
	case 0:
		w.batch.MaxTimestamp = -1
	case 1:
		w.batch.LastOffsetDelta++
	case 2:
		w.batch.FirstTimestamp *= 2
	}
	h.write(h.mostlyLeader(w.partition, 15), w)
}

func (h *history) nextWrite(pr *producer, p *partition, b batch) write {
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = int64(pr.id), pr.epoch, pr.sequences[p]
	if pr.transactionalID != nil {
		b.Attributes |= transactionalBit
	}
	return write{h.version(kmsg.Produce, pr.protocol.produce[0], pr.protocol.produce[1]), pr.transactionalID, p, b, p.epoch}
}

// produce mostly writes a producer's next batch. At times it repeats one, skips a sequence, or omits AddPartitionsToTxn.
func (h *history) produce(pr *producer) {
	const remembered = 12
	p := h.anyPartition()
	w := h.nextWrite(pr, p, h.unevenBatch())
	switch n := h.IntN(20); {
	case n < 3 && len(pr.sent) > 0:
		w = pick(h, pr.sent...)
		// A documented difference: Quire also recognizes the last five batches of earlier leader epochs.
		if w.leaderEpoch != w.partition.epoch {
			w = pick(h, pr.sent[max(0, len(pr.sent)-5):]...)
		}
	case n == 3:
		w.batch.FirstSequence += 3
	case n > 4 && pr.protocol.addsPartitions && !slices.Contains(pr.added, p):
		h.addPartitions(pr, p)
	}
	switch appended, code := h.write(h.mostlyLeader(w.partition, 30), w); {
	case code == kerr.InvalidTxnState.Code || code == kerr.TransactionAbortable.Code:
		h.initProducer(pr, false) // only Kafka remembers the refused sequence, until the next epoch
	case appended:
		pr.sequences[w.partition] = w.batch.FirstSequence + w.batch.NumRecords
		pr.sent = append(pr.sent[max(0, len(pr.sent)-remembered):], w)
	}
}
