package coordinator

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
)

// AddOffsets adds the partition that holds a group's offsets to a transaction.
func (t *Transactions) AddOffsets(ctx context.Context, p txn.Producer, group string) int16 {
	return t.AddPartitions(ctx, p, t.offsetsOf(group), txn.V0, nil)
}

// offsetsOf returns the partition that holds a group's offsets, or will once the topic exists.
func (t *Transactions) offsetsOf(group string) []kmeta.TxnPartitions {
	partition := t.groups.partitionFor(group)
	if partition < 0 { // clients look up the group's coordinator later, which creates the topic
		partition = javaHash(group) % int32(t.options.setting("offsets.topic.num.partitions").Int64())
	}
	return []kmeta.TxnPartitions{{Topic: OffsetsTopic, PartitionIDs: []int32{partition}}}
}

// TxnOffsetCommit writes a group's offsets within a transaction. A code other than 0 applies to all partitions.
func (t *Transactions) TxnOffsetCommit(ctx context.Context, r *kmsg.TxnOffsetCommitRequest) (*kmsg.TxnOffsetCommitResponse, int16) {
	partition := t.groups.partitionFor(r.Group)
	v, log, code := t.verifyOffsets(ctx, partition, r)
	if code != 0 {
		return nil, code
	}
	commit := func(m *groupMachine, now time.Time, reply func(*kmsg.TxnOffsetCommitResponse)) effect {
		// Markers for this partition are events of the same shard, so none comes between this check and the append.
		switch p := t.options.Replicas.Partition(OffsetsTopic, partition); {
		case v == nil:
		case p == nil || p.Log() != log: // a marker in the reopened log would not have revoked v
			code = kerr.CoordinatorLoadInProgress.Code
		case !log.Producers().Verified(v, r.ProducerID, r.ProducerEpoch):
			code = kerr.InvalidTxnState.Code
		}
		if code != 0 {
			reply(nil)
			return effect{}
		}
		return m.effect(m.TxnOffsetCommit(now, r, reply))
	}
	resp, err := execute(context.Background(), t.groups.shards, partition, commit)
	return resp, codeOr(code, err)
}

// verifyOffsets asks the transaction coordinator whether the offsets partition is part of the transaction, unless the
// transaction is already open there. With transaction version 2 it adds the partition instead. The returned verification is
// nil if verification is disabled.
func (t *Transactions) verifyOffsets(
	ctx context.Context, partition int32, m *kmsg.TxnOffsetCommitRequest,
) (*storage.Verification, *storage.Log, int16) {
	if partition < 0 {
		return nil, nil, kerr.NotCoordinator.Code
	}
	p := t.options.Replicas.Partition(OffsetsTopic, partition)
	if p == nil || p.CheckLeader(-1) != nil {
		return nil, nil, kerr.NotCoordinator.Code
	}
	log := p.Log()
	if log == nil || t.Recovering(ctx, p, m.ProducerID) {
		return nil, nil, kerr.CoordinatorLoadInProgress.Code
	}
	adds := m.Version >= 5
	if !adds && !t.VerificationEnabled() {
		return nil, nil, 0
	}
	v := log.Producers().BeginVerification(m.ProducerID, m.ProducerEpoch, 0)
	if v.Open() {
		return v, log, 0
	}
	producer := txn.Producer{TransactionalID: m.TransactionalID, ID: m.ProducerID, Epoch: m.ProducerEpoch}
	list := t.offsetsOf(m.Group)
	code := t.VerifyWrite(ctx, producer, list, adds, func() { v = log.Producers().BeginVerification(m.ProducerID, m.ProducerEpoch, 0) })[0]
	if !adds && code == kerr.ConcurrentTransactions.Code {
		code = kerr.CoordinatorNotAvailable.Code // which old clients retry
	}
	switch code {
	case 0:
	case kerr.ConcurrentTransactions.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code:
		if code == kerr.NotCoordinator.Code { // this concerns the transaction coordinator; the client did reach the group's
			code = kerr.CoordinatorNotAvailable.Code
		}
	default:
		log.Producers().EndVerification(v, m.ProducerEpoch)
	}
	return v, log, code
}
