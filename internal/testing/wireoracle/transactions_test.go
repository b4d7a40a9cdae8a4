package wireoracle

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// initProducer starts a new instance of a producer. With resume, the present instance asks for a new epoch.
func (h *history) initProducer(pr *producer, resume bool) {
	version := h.version(kmsg.InitProducerID, 0, 5)
	kafka, quire := h.send(txnCoordinator, func(c *client) kmsg.Request {
		r := kmsg.NewPtrInitProducerIDRequest()
		r.Version, r.TransactionalID, r.TransactionTimeoutMillis = version, pr.transactionalID, pr.timeoutMillis
		if resume {
			r.ProducerID, r.ProducerEpoch = c.producerIDs[pr.id], pr.epoch
		}
		return r
	})
	r := responseOf[*kmsg.InitProducerIDResponse](kafka)
	if r.ErrorCode == 0 && !slices.Contains(h.kafka.producerIDs, r.ProducerID) {
		h.kafka.producerIDs = append(h.kafka.producerIDs, r.ProducerID)
		h.quire.producerIDs = append(h.quire.producerIDs, responseOf[*kmsg.InitProducerIDResponse](quire).ProducerID)
	}
	h.compare(txnCoordinator, kafka, quire)
	switch r.ErrorCode {
	case 0:
		pr.enterEpoch(slices.Index(h.kafka.producerIDs, r.ProducerID), r.ProducerEpoch)
	case kerr.ConcurrentTransactions.Code: // the coordinator aborts the open transaction
		h.awaitMarkers(pr)
		h.initProducer(pr, resume)
	}
}

func (pr *producer) describe() kmsg.Request {
	return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{*pr.transactionalID}}
}

// awaitState polls both coordinators, and then compares what they say of a transaction. keeps I1
func (h *history) awaitState(pr *producer, reached func(state string) bool) {
	for _, c := range h.clients() {
		h.await("the end of a transaction in "+c.name, func() (any, bool) {
			s := ask[*kmsg.DescribeTransactionsResponse](h, c, txnCoordinator, pr.describe()).TransactionStates[0]
			return s, reached(s.State)
		})
	}
	both[*kmsg.DescribeTransactionsResponse](h, txnCoordinator, same(pr.describe()))
	for _, p := range h.partitions {
		p.changed = true
	}
}

func (h *history) awaitMarkers(pr *producer) {
	h.awaitState(pr, func(state string) bool { return !strings.HasPrefix(state, "Prepare") })
}

// addRequest has the form of clients up to version 3, and that of brokers after it.
func addRequest(version int16, pr *producer, p *partition, verifyOnly bool) builder {
	return func(c *client) kmsg.Request {
		return &kmsg.AddPartitionsToTxnRequest{
			Version: version, TransactionalID: *pr.transactionalID, ProducerID: c.producerIDs[pr.id], ProducerEpoch: pr.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
			Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
				TransactionalID: *pr.transactionalID, ProducerID: c.producerIDs[pr.id], ProducerEpoch: pr.epoch, VerifyOnly: verifyOnly,
				Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
			}},
		}
	}
}

func (h *history) addPartitions(pr *producer, p *partition) {
	both[kmsg.Response](h, txnCoordinator, addRequest(h.version(kmsg.AddPartitionsToTxn, 0, 3), pr, p, false))
	pr.added = append(pr.added, p)
}

func (h *history) addPartitionsAsBroker(pr *producer) {
	version := h.version(kmsg.AddPartitionsToTxn, 4, 5)
	both[kmsg.Response](h, txnCoordinator, addRequest(version, pr, h.anyTarget(), pr.protocol.addsPartitions))
}

func (h *history) commitOffset(pr *producer) {
	if pr.protocol.addsPartitions && !h.oneIn(8) {
		version := h.version(kmsg.AddOffsetsToTxn, 0, 4)
		both[kmsg.Response](h, txnCoordinator, func(c *client) kmsg.Request {
			return &kmsg.AddOffsetsToTxnRequest{
				Version: version, TransactionalID: *pr.transactionalID, ProducerID: c.producerIDs[pr.id], ProducerEpoch: pr.epoch,
				Group: h.name,
			}
		})
	}
	p, offset := h.anyTarget(), h.Int64N(1000)
	version := h.version(kmsg.TxnOffsetCommit, pr.protocol.offsetCommit[0], pr.protocol.offsetCommit[1])
	both[kmsg.Response](h, groupCoordinator, func(c *client) kmsg.Request {
		return &kmsg.TxnOffsetCommitRequest{
			Version: version, TransactionalID: *pr.transactionalID, ProducerID: c.producerIDs[pr.id], ProducerEpoch: pr.epoch,
			Group: h.name, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{
				Topic: p.topic, TopicID: c.topicIDs[p.topic],
				Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: p.index, Offset: offset, LeaderEpoch: p.epoch}},
			}},
		}
	})
}

func (h *history) fetchOffset() {
	p, version, stable := h.anyPartition(), h.version(kmsg.OffsetFetch, 1, 10), !h.oneIn(3)
	both[kmsg.Response](h, groupCoordinator, func(c *client) kmsg.Request {
		return &kmsg.OffsetFetchRequest{
			Version: version, RequireStable: stable,
			Group: h.name, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
			Groups: []kmsg.OffsetFetchRequestGroup{{Group: h.name, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{
				{Topic: p.topic, TopicID: c.topicIDs[p.topic], Partitions: []int32{p.index}},
			}}},
		}
	})
}

func (h *history) endTransaction(pr *producer, commit bool) {
	version := h.version(kmsg.EndTxn, pr.protocol.end[0], pr.protocol.end[1])
	r := both[*kmsg.EndTxnResponse](h, txnCoordinator, func(c *client) kmsg.Request {
		return &kmsg.EndTxnRequest{
			Version: version, TransactionalID: *pr.transactionalID, ProducerID: c.producerIDs[pr.id], ProducerEpoch: pr.epoch,
			Commit: commit,
		}
	})
	if r.ErrorCode != 0 {
		return
	}
	h.awaitMarkers(pr)
	pr.added = nil
	if pr.protocol == transactionsV2 {
		pr.enterEpoch(pr.id, r.ProducerEpoch)
	}
	h.note("a commit of version 1", commit && pr.protocol == transactionsV1)
	h.note("a commit of version 2", commit && pr.protocol == transactionsV2)
}

func (h *history) listTransactions() {
	version := h.version(kmsg.ListTransactions, 0, 2)
	states := pick(h, nil, []string{"Ongoing"}, []string{"Empty", "CompleteAbort", "Misspelt"})
	pattern := pick(h, nil, new(".*[135]"), new("("))
	both[kmsg.Response](h, txnCoordinator, func(c *client) kmsg.Request {
		return &kmsg.ListTransactionsRequest{
			Version: version, StateFilters: states, ProducerIDFilters: c.producerIDs,
			DurationFilterMillis: -1, TransactionalIDPattern: pattern,
		}
	})
}

// transact sends any request of a transactional producer, at times with its previous epoch.
func (h *history) transact(pr *producer) {
	if pr.zombie != nil && h.oneIn(6) {
		zombie, epoch := pr.zombie, pr.zombie.epoch
		h.transact(zombie)
		if zombie.epoch != epoch { // it has become the current instance
			*pr = *zombie
		}
		return
	}
	switch n := h.IntN(20); {
	case n < 9:
		h.produce(pr)
	case n < 12:
		h.commitOffset(pr)
	case n < 17:
		h.endTransaction(pr, h.oneIn(2))
	case n < 19:
		h.initProducer(pr, h.oneIn(2))
	default:
		h.addPartitionsAsBroker(pr)
	}
	both[kmsg.Response](h, txnCoordinator, same(pr.describe()))
}

// timeOut returns a producer whose transaction has written a batch to a new topic, and was then aborted by its timeout.
// If the machine was too slow to write in time, it begins again with a longer timeout and the same random choices.
func (h *history) timeOut(protocol protocol) *producer {
	seed := h.Uint64()
	for timeout := 500 * time.Millisecond; timeout < longWait; timeout *= 4 {
		h.reseed(seed)
		h.partitions = nil
		p := h.createTopic(1)[0]
		pr := h.newProducer(protocol, int32(timeout.Milliseconds()))
		began := time.Now()
		if protocol.addsPartitions {
			h.addPartitions(pr, p)
		}
		kafka, quire := h.send(p.leader, h.nextWrite(pr, p, h.newBatch(3, 10)).build)
		inTime := time.Since(began) < timeout*3/4
		h.awaitState(pr, func(state string) bool { return state == "CompleteAbort" })
		if inTime {
			h.compare(p.leader, kafka, quire)
			pr.sequences[p], pr.timeoutMillis = 3, longTimeoutMillis
			return pr
		}
	}
	h.Fatal("no write was faster than the timeout of its transaction")
	return nil
}

// wakeByMarker needs a partition without an open transaction.
func (h *history) wakeByMarker(protocol protocol) {
	pr, p := h.newProducer(protocol, longTimeoutMillis), h.anyPartition()
	if protocol.addsPartitions {
		h.addPartitions(pr, p)
	}
	h.write(p.leader, h.nextWrite(pr, p, h.newBatch(3, 10)))
	h.settle()
	f := fetchOf(p, p.stable)
	f.minBytes, f.isolation = 1, readCommitted
	h.expectWakeUp("a marker", h.mostlyLeader(p, 3), f, func() { h.endTransaction(pr, h.oneIn(2)) })
}
