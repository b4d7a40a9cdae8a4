package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// TxnOffsetCommit, versions 0-6: offsets that take effect when the transaction commits. v2 adds leader epochs, v3 is flexible and
// names the member, v4 adds TRANSACTION_ABORTABLE. v5 is transaction version 2: the request itself adds the offsets partition to
// the transaction. v6 names topics by id, and adds GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
func (h *Transactions) handleTxnOffsetCommit(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.TxnOffsetCommitRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	switch {
	case !req.Allowed(acl.Write, acl.TransactionalID, m.TransactionalID):
		return wire.Reply(refuseTxnOffsets(&m, codeTransactionalIDAuthorization))
	case !mayUseGroup(req, m.Group):
		return wire.Reply(refuseTxnOffsets(&m, codeGroupAuthorization))
	}
	denied := h.denyTxnOffsets(req, &m)
	if len(m.Topics) == 0 {
		return wire.Reply(denied)
	}
	resp, code := h.Coordinator.TxnOffsetCommit(ctx, &m)
	if code != codeNone {
		resp = refuseTxnOffsets(&m, txnOffsetsCode(code, m.Version))
	}
	resp.Version, resp.Topics = m.Version, mergeTxnOffsets(denied.Topics, resp.Topics, m.Version >= txnOffsetsTopicIDsMin)
	return wire.Reply(resp)
}

const (
	// txnOffsetsLoadingMin is the first version whose Java clients survive COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
	txnOffsetsLoadingMin  = 2
	txnOffsetsTopicIDsMin = 6
)

// txnOffsetsCode returns the error code that the clients of a version know.
func txnOffsetsCode(code, version int16) int16 {
	if code == kerr.CoordinatorLoadInProgress.Code && version < txnOffsetsLoadingMin {
		return kerr.CoordinatorNotAvailable.Code
	}
	return txnCode(code, false, version >= 4)
}

// denyTxnOffsets removes the partitions that are unknown or not authorized from a request, so that they begin no transaction.
// It returns the response for them.
func (h *Transactions) denyTxnOffsets(req *wire.Request, m *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse {
	img, byID := h.Image(), m.Version >= txnOffsetsTopicIDsMin
	denied := &kmsg.TxnOffsetCommitResponse{Version: m.Version}
	kept := m.Topics[:0]
	for _, t := range m.Topics {
		known, code := img.Topic(t.Topic), topicDenial(req, img, acl.Read, byID, t.Topic, t.TopicID)
		if byID {
			if known = img.TopicByID(t.TopicID); known == nil {
				code = cmp.Or(code, codeUnknownTopicID)
			}
		}
		refused := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.TxnOffsetCommitRequestTopicPartition) bool {
			if code == codeNone && known != nil && p.Partition >= 0 && int(p.Partition) < len(known.Partitions) {
				return false
			}
			refused.Partitions = append(refused.Partitions,
				kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: cmp.Or(code, codeUnknownTopicOrPartition)})
			return true
		})
		if len(refused.Partitions) > 0 {
			denied.Topics = append(denied.Topics, refused)
		}
		if len(t.Partitions) > 0 {
			kept = append(kept, t)
		}
	}
	m.Topics = kept
	return denied
}

// mergeTxnOffsets gives a topic one entry if only some of its partitions were denied.
func mergeTxnOffsets(denied, answered []kmsg.TxnOffsetCommitResponseTopic, byID bool) []kmsg.TxnOffsetCommitResponseTopic {
	key := func(t kmsg.TxnOffsetCommitResponseTopic) string {
		if byID {
			return string(t.TopicID[:])
		}
		return t.Topic
	}
	all, index := denied, map[string]int{}
	for i, t := range denied {
		index[key(t)] = i
	}
	for _, t := range answered {
		if i, found := index[key(t)]; found {
			all[i].Partitions = append(all[i].Partitions, t.Partitions...)
		} else {
			all = append(all, t)
		}
	}
	return all
}

// refuseTxnOffsets returns a response with one error code for every partition.
func refuseTxnOffsets(m *kmsg.TxnOffsetCommitRequest, code int16) *kmsg.TxnOffsetCommitResponse {
	resp := m.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, t := range m.Topics {
		rt := kmsg.NewTxnOffsetCommitResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
