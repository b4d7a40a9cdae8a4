package coordinator

import (
	"context"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
)

// VerifyWrite asks a producer's coordinator, on whichever broker it runs, whether partitions belong to its transaction, or with
// add set, adds them. It returns a code for each partition, in order. renew is passed to AddPartitions as before.
func (t *Transactions) VerifyWrite(ctx context.Context, p txn.Producer, partitions []kmeta.TxnPartitions, add bool, renew func()) []int16 {
	codes := t.askCoordinator(ctx, p, partitions, add, renew)
	for i, tp := range slices.Collect(eachPartition(partitions)) {
		if codes[i] != 0 {
			continue
		}
		// The write would make the records of a hanging transaction part of this one. keeps I10
		partition := t.options.Replicas.Partition(tp.Topic, tp.Partition)
		if state, found := earlierTransaction(partition, p.ID, p.Epoch); found {
			codes[i] = kerr.ConcurrentTransactions.Code
			if partition.MayBeReplaced() || t.abortHanging(partition, state) != nil { // a new leader may have the marker
				codes[i] = kerr.CoordinatorNotAvailable.Code
			}
		}
	}
	return codes
}

func (t *Transactions) askCoordinator(
	ctx context.Context, p txn.Producer, partitions []kmeta.TxnPartitions, add bool, renew func(),
) (each []int16) {
	var all int16
	switch leader, _ := leaderOf(t.options.Image(), TransactionsTopic, t.partitionFor(p.TransactionalID)); {
	case leader != t.options.NodeID:
		return t.verifyAt(ctx, leader, p, partitions, add)
	case add:
		all = t.AddPartitions(ctx, p, partitions, txn.V2, renew)
	default:
		each, all = t.VerifyPartitions(p, partitions)
	}
	if each == nil {
		for range eachPartition(partitions) {
			each = append(each, all)
		}
	}
	return each
}

// verifyAt is askCoordinator for a coordinator on another broker.
func (t *Transactions) verifyAt(
	ctx context.Context, leader int32, p txn.Producer, partitions []kmeta.TxnPartitions, add bool,
) (each []int16) {
	one := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, VerifyOnly: !add,
	}
	for _, topic := range partitions {
		one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic.Topic, Partitions: topic.PartitionIDs})
	}
	req := &kmsg.AddPartitionsToTxnRequest{Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{one}}
	resp, err := requestUntil[*kmsg.AddPartitionsToTxnResponse](ctx, &t.options, t.requestTimeout, leader, req, func() bool {
		return !leads(t.options.Image(), leader, TransactionsTopic, t.partitionFor(p.TransactionalID)) || t.mayBeReplaced(partitions)
	})
	codes := map[storage.TopicPartition]int16{}
	if err != nil {
		t.options.Log.Debug("failed to reach a transaction coordinator", "transactional id", p.TransactionalID, "error", err)
	} else if len(resp.Transactions) == 1 {
		for _, topic := range resp.Transactions[0].Topics {
			for _, r := range topic.Partitions {
				codes[storage.TopicPartition{Topic: topic.Topic, Partition: r.Partition}] = r.ErrorCode
			}
		}
	}
	for tp := range eachPartition(partitions) {
		code, answered := codes[tp]
		// This broker leads the partitions, so a coordinator that does not know them has older metadata.
		if !answered || code == kerr.UnknownTopicOrPartition.Code || code == kerr.OperationNotAttempted.Code {
			code = kerr.CoordinatorNotAvailable.Code
		}
		each = append(each, code)
	}
	return each
}

// mayBeReplaced reports whether another broker may lead one of the partitions by now. A broker that is cut off learns of no new leader,
// and would keep the producer waiting for a write that it must then refuse.
func (t *Transactions) mayBeReplaced(partitions []kmeta.TxnPartitions) bool {
	for tp := range eachPartition(partitions) {
		if p := t.options.Replicas.Partition(tp.Topic, tp.Partition); p != nil && p.MayBeReplaced() {
			return true
		}
	}
	return false
}

func eachPartition(topics []kmeta.TxnPartitions) iter.Seq[storage.TopicPartition] {
	return func(yield func(storage.TopicPartition) bool) {
		for _, t := range topics {
			for _, p := range t.PartitionIDs {
				if !yield(storage.TopicPartition{Topic: t.Topic, Partition: p}) {
					return
				}
			}
		}
	}
}
