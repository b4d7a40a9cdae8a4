package api

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// AddPartitionsToTxn, versions 0-5. Clients send v0-3 before they write to a partition: v2 adds PRODUCER_FENCED, v3 is flexible.
// Brokers send v4-5, for several transactions at once: they add partitions for clients with transaction version 2, or only
// verify them (VerifyOnly). v5 adds TRANSACTION_ABORTABLE, which Kafka gives in v4 too.
//
// Unlike in Kafka, a request that arrives while the previous transaction is still ending waits briefly for that before it
// gets CONCURRENT_TRANSACTIONS.
func (h *Transactions) handleAddPartitionsToTxn(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.AddPartitionsToTxnRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	img := h.Image()
	resp := m.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if m.Version < 4 {
		var list []kmeta.TxnPartitions
		for _, t := range m.Topics {
			list = append(list, kmeta.TxnPartitions{Topic: t.Topic, PartitionIDs: t.Partitions})
		}
		p := txn.Producer{TransactionalID: m.TransactionalID, ID: m.ProducerID, Epoch: m.ProducerEpoch}
		codes := h.addToTxn(ctx, req, img, p, list, false)
		resp.Topics = addedTopics(list, codes)
		return wire.Reply(resp)
	}
	if !req.Allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		return wire.Reply(errorResponse(&m, kerr.ClusterAuthorizationFailed))
	}
	for i := range m.Transactions {
		t := &m.Transactions[i]
		var list []kmeta.TxnPartitions
		for _, topic := range t.Topics {
			list = append(list, kmeta.TxnPartitions{Topic: topic.Topic, PartitionIDs: topic.Partitions})
		}
		p := txn.Producer{TransactionalID: t.TransactionalID, ID: t.ProducerID, Epoch: t.ProducerEpoch}
		codes := h.addToTxn(ctx, req, img, p, list, t.VerifyOnly)
		rt := kmsg.NewAddPartitionsToTxnResponseTransaction()
		rt.TransactionalID, rt.Topics = t.TransactionalID, addedTopicsOf(list, codes)
		resp.Transactions = append(resp.Transactions, rt)
	}
	return wire.Reply(resp)
}

// addToTxn adds the partitions to a transaction, or verifies that they are in it. It returns a code for each partition, in order.
func (h *Transactions) addToTxn(
	ctx context.Context, req *wire.Request, img *metadata.Image, p txn.Producer, list []kmeta.TxnPartitions,
	verifyOnly bool,
) []int16 {
	var codes []int16
	version, refused := req.Version, false
	writes := version >= 4 || req.Allowed(acl.Write, acl.TransactionalID, p.TransactionalID)
	for _, asked := range list {
		t, denial := img.Topic(asked.Topic), codeNone
		if !writes {
			denial = codeTransactionalIDAuthorization
		} else if version < 4 && (coordinator.IsInternalTopic(asked.Topic) || !req.Allowed(acl.Write, acl.Topic, asked.Topic)) {
			denial = codeTopicAuthorization
		}
		for _, q := range asked.PartitionIDs {
			code := denial
			if code == codeNone && (t == nil || q < 0 || int(q) >= len(t.Partitions)) {
				code = codeUnknownTopicOrPartition
			}
			refused = refused || code != codeNone
			codes = append(codes, cmp.Or(code, codeOperationNotAttempted))
		}
	}
	if refused || !writes {
		return codes
	}
	protocol := txn.V0
	if version >= 4 {
		protocol = txn.V2
	}
	var whole int16
	if verifyOnly {
		each, code := h.Coordinator.VerifyPartitions(p, list)
		if code == codeNone {
			for i, c := range each {
				codes[i] = txnCode(c, version >= 2, version >= 4)
			}
			return codes
		}
		whole = code
	} else {
		whole = h.Coordinator.AddPartitions(ctx, p, list, protocol, nil)
	}
	for i := range codes {
		codes[i] = txnCode(whole, version >= 2, version >= 4)
	}
	return codes
}

// txnCode converts a coordinator's error code to one that the client's request version has.
func txnCode(code int16, knowsFenced, knowsAbortable bool) int16 {
	switch {
	case code == codeProducerFenced && !knowsFenced:
		return codeInvalidProducerEpoch
	case code == codeTransactionAbortable && !knowsAbortable:
		return codeInvalidTxnState
	}
	return code
}

func addedTopics(list []kmeta.TxnPartitions, codes []int16) []kmsg.AddPartitionsToTxnResponseTopic {
	var topics []kmsg.AddPartitionsToTxnResponseTopic
	for i := range list {
		t := kmsg.NewAddPartitionsToTxnResponseTopic()
		t.Topic = list[i].Topic
		for _, q := range list[i].PartitionIDs {
			p := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			p.Partition, p.ErrorCode = q, codes[0]
			codes = codes[1:]
			t.Partitions = append(t.Partitions, p)
		}
		topics = append(topics, t)
	}
	return topics
}

func addedTopicsOf(list []kmeta.TxnPartitions, codes []int16) []kmsg.AddPartitionsToTxnResponseTransactionTopic {
	var topics []kmsg.AddPartitionsToTxnResponseTransactionTopic
	for i := range list {
		t := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
		t.Topic = list[i].Topic
		for _, q := range list[i].PartitionIDs {
			p := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
			p.Partition, p.ErrorCode = q, codes[0]
			codes = codes[1:]
			t.Partitions = append(t.Partitions, p)
		}
		topics = append(topics, t)
	}
	return topics
}
