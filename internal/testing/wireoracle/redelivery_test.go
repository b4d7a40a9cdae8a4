package wireoracle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A queue is a share partition of one segment without markers, in which each response must equal Kafka's.
type queue struct {
	*history
	partition     *partition
	group         string
	deliveryLimit int16
	members       []*member
	// available counts the records that a fetch can get. While there are any, a fetch may take longWait. keeps I1
	available int64
}

func length(r acquired) int64 { return r.LastOffset - r.FirstOffset + 1 }

func (q *queue) produce() {
	b := q.newBatch(pick(q.history, 1, 1, 3, 8, 40), pick(q.history, 0, 20, 3000))
	q.append(q.partition, b)
	q.available += int64(b.NumRecords)
}

func (q *queue) fetch(m *member) {
	limits, acks := q.anyShareFetch(), map[int32][]ack{}
	// It releases none, because in Kafka the fetch races with the acknowledgements of its own request.
	if len(m.held) > 0 && q.oneIn(8) {
		acks[q.partition.index] = []ack{ackOf(m.held[0], pick(q.history, accept, reject))}
		m.held = m.held[1:]
	}
	if q.available == 0 {
		limits.MaxWaitMillis = shortWaitMillis
		kafka, quire := q.send(m.broker, m.fetch(limits, acks, q.partition))
		q.compare(m.broker, kafka, quire)
		if quire.early(shortWaitMillis) {
			q.Fatalf("DIFFERENCE: without available records, Kafka took %v and Quire %v", kafka.took, quire.took)
		}
		return
	}
	for _, r := range q.acquire(m, limits, acks, q.partition) {
		m.held = append(m.held, r)
		q.available -= length(r)
		q.note("a redelivery", r.DeliveryCount > 1)
		q.note("a smaller group of failing records", r.DeliveryCount > max(2, (q.deliveryLimit+1)/2) && length(r) > 1)
		q.note("a last attempt", r.DeliveryCount == q.deliveryLimit)
	}
}

// acquire compares a fetch that must get records. Kafka is polled, because it does not always wake a fetch for released ones.
func (h *history) acquire(m *member, limits kmsg.ShareFetchRequest, acks map[int32][]ack, p *partition) (ranges []acquired) {
	toQuire := start(h.quire.conns[m.broker], m.fetch(limits, acks, p)(h.quire))
	limits.MaxWaitMillis = 200
	var kafka exchange
	h.await("records from Kafka", func() (any, bool) {
		kafka = h.finish(h.kafka, m.broker, start(h.kafka.conns[m.broker], m.fetch(limits, acks, p)(h.kafka)))
		acks = nil
		for _, t := range responseOf[*kmsg.ShareFetchResponse](kafka).Topics {
			ranges = t.Partitions[0].AcquiredRecords
		}
		return kafka.response, len(ranges) > 0
	})
	quire := h.finish(h.quire, m.broker, toQuire)
	h.compare(m.broker, kafka, quire)
	if !quire.early(longWaitMillis) {
		h.Fatalf("DIFFERENCE: Quire waited for available records: %s", describe(quire.request))
	}
	return ranges
}

// acknowledge mostly releases a range that the member holds, or its first part.
func (q *queue) acknowledge(m *member) {
	i := q.IntN(len(m.held))
	r := m.held[i]
	if length(r) > 1 && q.oneIn(6) {
		r.LastOffset = r.FirstOffset + q.Int64N(length(r)-1)
		m.held[i].FirstOffset = r.LastOffset + 1
	} else {
		m.held = slices.Delete(m.held, i, i+1)
	}
	types := make([]int8, pick(q.history, 1, 1, 1, length(r)))
	for i := range types {
		types[i] = releaseRecord
		if q.oneIn(6) {
			types[i] = pick(q.history, accept, reject, gap)
		} else if r.DeliveryCount < q.deliveryLimit {
			q.available += length(r) / int64(len(types))
		}
	}
	q.sendAck(m, ackOf(r, types...))
}

func (q *queue) sendAck(m *member, acks ...ack) {
	both[kmsg.Response](q.history, m.broker, m.acknowledge(q.version(kmsg.ShareAcknowledge, 1, 2), q.partition, acks...))
}

// acknowledgeInVain sends an acknowledgement that completes and releases nothing.
func (q *queue) acknowledgeInVain(m *member) {
	r := pick(q.history, m.held...)
	switch other := pick(q.history, q.members...); {
	case other != m && len(other.epochs) > 0:
		q.sendAck(other, ackOf(r, accept))
	case q.oneIn(3):
		q.sendAck(m, ackOf(r, renew))
	case q.oneIn(3):
		wrong, epoch := *m, pick[int32](q.history, 0, 1<<20)
		wrong.id, wrong.epochs = pick(q.history, m.id, "stranger"), map[*client]int32{q.kafka: epoch, q.quire: epoch}
		q.sendAck(&wrong, ackOf(r, accept))
	default:
		beyond := acquired{FirstOffset: q.partition.end, LastOffset: q.partition.end}
		q.sendAck(m, pick(q.history, ackOf(r), ackOf(r, 9), ackOf(beyond, accept)))
	}
}

// replace closes a member's session. Kafka releases its records after the response, so no others may be available.
func (q *queue) replace(m *member) {
	m.epochs[q.kafka], m.epochs[q.quire] = -1, -1
	q.sendAck(m)
	for _, r := range m.held {
		if r.DeliveryCount < q.deliveryLimit {
			q.available += length(r)
		}
	}
	q.note("records of a closed session", q.available > 0)
	*m = *q.newMember(q.group, m.broker)
	q.fetch(m)
}

// failOver moves the leader, which ends all locks.
func (q *queue) failOver() {
	q.moveLeader(q.partition)
	for _, m := range q.members {
		for _, r := range m.held {
			q.available += length(r)
			q.note("locks ended by an election", true)
		}
		limits := q.anyShareFetch()
		limits.MaxWaitMillis = shortWaitMillis
		both[kmsg.Response](q.history, m.broker, m.fetch(limits, nil, q.partition))
		*m = *q.newMember(q.group, q.partition.leader)
	}
}

func (q *queue) step() {
	m := pick(q.history, q.members...)
	staysInUse := slices.ContainsFunc(q.members, func(other *member) bool { return other != m && len(other.epochs) > 0 })
	switch n := q.IntN(20); {
	case n == 0 || (n < 6 && q.available == 0):
		q.produce()
	case n < 6 || len(m.held) == 0:
		q.fetch(m)
	case n < 8:
		q.acknowledgeInVain(m)
	case n < 13 && staysInUse && q.available == 0 && m.held[0].DeliveryCount < q.deliveryLimit:
		q.replace(m)
	default:
		q.acknowledge(m)
	}
}

// expireLocks lets a member wait for the only batch of a partition, which another one holds for a short time.
func (h *history) expireLocks() {
	group := h.newShareGroup("share.record.lock.duration.ms=1000")
	p := h.createTopic(1)[0]
	h.append(p, h.newBatch(5, 10))
	h.subscribe(group, p.topic)
	limits := h.anyShareFetch()
	limits.MaxRecords = 500
	h.acquire(h.newMember(group, p.leader), limits, nil, p)
	again := h.acquire(h.newMember(group, p.leader), limits, nil, p)
	h.note("an expired lock", again[0].DeliveryCount == 2)
}
