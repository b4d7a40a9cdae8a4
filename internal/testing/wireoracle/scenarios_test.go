package wireoracle

import (
	"fmt"

	"github.com/quire-log/quire/internal/testing/seeds"
)

// A scenario is a kind of history, with the floors of the situations that it is meant to reach.
// A situation of the form "API: ERROR" is a response of Kafka with that error.
type scenario struct {
	name               string
	transactionVersion int16 // the feature level of the clusters
	play               func(h *history, seed uint64)
	floors             seeds.Bounds
}

// With CI's eight seeds, both floors require a situation to happen.
var usually, often = seeds.AtLeast(0.5), seeds.AtLeast(0.375)

var scenarios = []scenario{
	{"log", 2, playLog, seeds.Bounds{
		"a batch above the limit of its fetch":         usually,
		"a fetch that ends inside a batch":             usually,
		"no room for a partition's first batch":        usually,
		"a partition got its turn in a session":        usually,
		"records from a follower":                      usually,
		"a preferred read replica":                     often,
		"a diverging epoch":                            often,
		"the end of an earlier epoch":                  usually,
		"an offset of an earlier epoch, found by time": usually,
		"aborted records":                              often,
		"deleted records":                              often,
		"a duplicate batch":                            usually,
		"a fetch waited":                               usually,
		"too few bytes in an older segment":            often,
		"a wait ended by appends":                      usually,
		"a wait ended by an election":                  usually,
		"a share group read a backlog":                 often,
		"Produce: MESSAGE_TOO_LARGE":                   often,
		"Produce: NOT_LEADER_FOR_PARTITION":            usually,
		"Produce: OUT_OF_ORDER_SEQUENCE_NUMBER":        often,
		"Fetch: FENCED_LEADER_EPOCH":                   usually,
		"Fetch: UNKNOWN_LEADER_EPOCH":                  usually,
		"Fetch: OFFSET_OUT_OF_RANGE":                   usually,
		"Fetch: INVALID_FETCH_SESSION_EPOCH":           often,
		"ListOffsets: FENCED_LEADER_EPOCH":             often,
	}},
	{"compaction", 2, playCompaction, seeds.Bounds{
		"a fetch from a gap": usually,
	}},
	{"older-transactions", 1, func(h *history, _ uint64) { playTransactions(h, transactionsV1) }, seeds.Bounds{
		"a commit of version 1":           usually,
		"a timeout of version 1":          usually,
		"Produce: INVALID_PRODUCER_EPOCH": usually,
	}},
	{"transactions", 2, func(h *history, _ uint64) { playTransactions(h, transactionsV1, transactionsV2) }, seeds.Bounds{
		"a commit of version 1":                   usually,
		"a commit of version 2":                   often,
		"aborted records":                         usually,
		"a wait ended by a marker":                usually,
		"a timeout of version 1":                  often,
		"a timeout of version 2":                  often,
		"InitProducerID: CONCURRENT_TRANSACTIONS": usually,
		"Produce: INVALID_PRODUCER_EPOCH":         usually,
		"Produce: INVALID_TXN_STATE":              often,
		"EndTxn: PRODUCER_FENCED":                 usually,
		"EndTxn: INVALID_TXN_STATE":               usually,
		"OffsetFetch: UNSTABLE_OFFSET_COMMIT":     often,
	}},
	{"redelivery", 2, playRedelivery, seeds.Bounds{
		"a redelivery":                           usually,
		"a smaller group of failing records":     often,
		"a last attempt":                         usually,
		"records of a closed session":            often,
		"locks ended by an election":             often,
		"an expired lock":                        often,
		"ShareAcknowledge: INVALID_RECORD_STATE": usually,
	}},
}

// playLog writes uneven data, moves leaders and deletes records. In between it reads in every way.
func playLog(h *history, _ uint64) {
	isolation := pick[int8](h, 0, readCommitted)
	group := h.newShareGroup("share.isolation.level=" + []string{"read_uncommitted", "read_committed"}[isolation])
	topic := h.createTopic(3, "segment.bytes=1048576")
	h.createTopic(3, "segment.bytes=3000000", "max.message.bytes=2500000")
	idempotent := h.newProducer(noTransactions, 0)
	transactional := []*producer{h.newProducer(transactionsV1, longTimeoutMillis), h.newProducer(transactionsV2, longTimeoutMillis)}
	sessions := []*session{{}, {}}
	for range 6 {
		for range 6 {
			h.produceWithoutID()
			h.produce(pick(h, idempotent, idempotent, transactional[0], transactional[1]))
			h.transact(pick(h, transactional...))
		}
		moveLeader := func() { h.moveLeader(h.anyPartition()) }
		for range 2 {
			pick(h, moveLeader, h.wakeByElection, h.wakeByAppends, h.deleteRecords)()
		}
		h.read(sessions)
	}
	for _, s := range sessions {
		h.closeSession(s, s.fetch)
	}
	for _, pr := range transactional {
		h.initProducer(pr, false)
	}
	h.drain(group, isolation, topic)
}

func (h *history) read(sessions []*session) {
	h.settle()
	for range 10 {
		for _, s := range sessions {
			h.fetchInSession(s)
		}
		h.fetchWithoutSession()
		h.listOffsets()
		pick(h, h.listOffsets, h.offsetForLeaderEpoch, h.offsetForLeaderEpoch, h.describeProducers)()
	}
	for range 4 {
		h.fetchWithWait()
	}
	h.fetchOlderSegment()
}

// playCompaction reads a log with gaps.
func playCompaction(h *history, _ uint64) {
	group := h.newShareGroup()
	p := h.createTopic(1, "segment.bytes=1048576", "min.cleanable.dirty.ratio=0")[0]
	for range 15 {
		h.append(p, h.newBatch(pick(h, 1, 3, 8, 20), pick(h, 0, 300, 40_000)))
	}
	h.compact(p)
	h.read(nil)
	h.drain(group, 0, h.partitions)
}

// playTransactions has a producer for each protocol, whose first transaction times out.
func playTransactions(h *history, protocols ...protocol) {
	var producers []*producer
	for i, protocol := range protocols {
		pr := h.timeOut(protocol)
		h.note(fmt.Sprint("a timeout of version ", i+1), true)
		h.settle()
		h.readableOffsets(h.partitions[0], readCommitted)
		h.produce(pr)
		h.commitOffset(pr)
		h.endTransaction(pr, h.oneIn(2))
		h.initProducer(pr, true)
		h.initProducer(pr, false) // with a long timeout
		pr.sent, pr.zombie = nil, nil
		producers = append(producers, pr)
	}
	h.createTopic(1)
	h.wakeByMarker(pick(h, protocols...))
	for range 2*len(protocols) - 1 {
		for range 15 {
			h.transact(pick(h, producers...))
			h.transact(pick(h, producers...))
			pick(h, h.fetchOffset, h.fetchOffset, h.listTransactions)()
		}
		if h.oneIn(2) {
			h.moveLeader(h.anyPartition())
		}
		h.settle()
		for range 5 {
			h.fetchWithoutSession()
			h.describeProducers()
		}
	}
}

// playRedelivery lets two members of a share group fail on the records of one partition.
func playRedelivery(h *history, seed uint64) {
	q := &queue{history: h, deliveryLimit: []int16{5, 7, 2, 5, 3, 10}[seed%6]}
	q.group = h.newShareGroup(fmt.Sprint("share.delivery.count.limit=", q.deliveryLimit))
	q.partition = h.createTopic(1)[0]
	h.subscribe(q.group, q.partition.topic)
	for range 2 {
		q.members = append(q.members, h.newMember(q.group, q.partition.leader))
		q.produce()
		q.produce()
	}
	for range 100 {
		q.step()
	}
	q.failOver()
	for range 30 {
		q.step()
	}
	if seed%2 == 0 {
		h.expireLocks()
	}
}
