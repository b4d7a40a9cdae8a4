package api

import (
	"context"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// Versions of Produce that matter to transactions.
const (
	produceAbortableMin = 11 // adds TRANSACTION_ABORTABLE
	produceAddsMin      = 12 // transaction version 2: the first write adds a partition to the transaction
)

// A TransactionVerifier asks a producer's transaction coordinator before the first write to a partition.
type TransactionVerifier interface {
	VerificationEnabled() bool
	VerifyWrite(ctx context.Context, p txn.Producer, partitions []kmeta.TxnPartitions, add bool, renew func()) []int16
	Recovering(ctx context.Context, p *replica.Partition, producerID int64) bool
}

// A txnCheck is the transaction coordinator's verdict on one partition of a request. A non-transactional batch has the zero value.
type txnCheck struct {
	code         int16
	notLeader    error                 // why the coordinator was not asked
	sequence     int32                 // the batch's base sequence
	verification *storage.Verification // passed to the append; nil if none is needed
	log          *storage.Log
}

// checkTransaction verifies or adds, in one call to the coordinator, all partitions that a request writes to for the first time in
// its transaction. It appends a check for each partition, in the request's order.
func (h *Data) checkTransaction(ctx context.Context, req *wire.Request, img *metadata.Image, checks []txnCheck) []txnCheck {
	var producer txn.Producer
	var list []kmeta.TxnPartitions
	var asked []int
	recovering := false
	adds := req.Version >= produceAddsMin
	verifies := adds || h.Transactions.VerificationEnabled()
	w := walkProduce(req)
	verifies = verifies && w.acks >= -1 && w.acks <= 1
	producer.TransactionalID = w.transactionalID
	for w.nextTopic() {
		t := w.find(img)
		first, denied := true, t != nil && !req.Has(acl.Write, acl.Topic, t.Name)
		for w.nextPartition() {
			checks = append(checks, txnCheck{})
			if denied { // final, even if an ACL is added before the append
				checks[len(checks)-1].code = codeTopicAuthorization
				continue
			}
			if t == nil || w.partition < 0 || int(w.partition) >= len(t.Partitions) {
				continue
			}
			b, code := onlyBatch(w.records, w.version)
			if code != codeNone || !b.IsTransactional() {
				continue
			}
			// A refusal is final. If this broker led the partition by the time of the append, the batch would go in unverified.
			p, check := h.Replicas.PartitionByID(t.ID, w.partition), &checks[len(checks)-1]
			if p == nil {
				check.code = codeNotLeaderOrFollower
				continue
			}
			if check.notLeader = p.CheckCurrentLeader(-1); check.notLeader != nil {
				continue
			}
			log := p.Log()
			if recovering = recovering || h.Transactions.Recovering(ctx, p, b.ProducerID()); recovering || log == nil {
				check.code = produceTxnCode(codeCoordinatorLoadInProgress, req.Version)
				continue
			}
			if !verifies {
				continue
			}
			v := log.Producers().BeginVerification(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence())
			check.verification = v
			check.log = log
			check.sequence = b.BaseSequence()
			if v.Open() {
				continue
			}
			producer.ID, producer.Epoch = b.ProducerID(), b.ProducerEpoch()
			if first {
				list = append(list, kmeta.TxnPartitions{Topic: t.Name})
				first = false
			}
			last := &list[len(list)-1]
			last.PartitionIDs = append(last.PartitionIDs, w.partition)
			asked = append(asked, len(checks)-1)
		}
	}
	if len(asked) == 0 {
		return checks
	}
	req.Waits()
	codes := h.Transactions.VerifyWrite(ctx, producer, list, adds, func() {
		for _, at := range asked {
			c := &checks[at]
			c.verification = c.log.Producers().BeginVerification(producer.ID, producer.Epoch, c.sequence)
		}
	})
	for i, at := range asked {
		check := &checks[at]
		check.code = produceTxnCode(codes[i], req.Version)
		switch check.code {
		// keep the verification: the batch is appended or retried, perhaps after a later one
		case codeNone, codeNotEnoughReplicas, codeConcurrentTransactions:
		default:
			check.log.Producers().EndVerification(check.verification, producer.Epoch)
		}
	}
	return checks
}

// transactionalBatch reports whether records begin with the header of a transactional batch.
func transactionalBatch(records []byte) bool {
	return len(records) >= record.HeaderSize && record.Entry(records).Magic() == 2 && record.Batch(records).IsTransactional()
}

// produceTxnCode converts a coordinator's error code for a produce response. Retriable errors become NOT_ENOUGH_REPLICAS, which
// clients of every version retry.
func produceTxnCode(code, version int16) int16 {
	switch code {
	case codeProducerFenced:
		return codeInvalidProducerEpoch
	case codeConcurrentTransactions:
		if version >= produceAddsMin {
			return code
		}
		return codeNotEnoughReplicas
	case codeCoordinatorLoadInProgress, codeCoordinatorNotAvailable, codeNotCoordinator:
		return codeNotEnoughReplicas
	case codeTransactionAbortable:
		if version < produceAbortableMin {
			return codeInvalidTxnState
		}
	}
	return code
}
