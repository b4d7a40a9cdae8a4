package api

import (
	"context"
	"slices"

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
	case !req.Allowed(acl.Read, acl.Group, m.Group):
		return wire.Reply(refuseTxnOffsets(&m, codeGroupAuthorization))
	}
	img, denied := h.Image(), m.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) bool {
		byID := m.Version >= 6
		code := topicDenial(req, img, acl.Read, byID, t.Topic, t.TopicID)
		switch {
		case code != codeNone:
		case byID && img.TopicByID(t.TopicID) == nil:
			code = codeUnknownTopicID
		case !byID && img.Topic(t.Topic) == nil:
			code = codeUnknownTopicOrPartition
		default:
			return false
		}
		refused := refuseTxnOffsets(&kmsg.TxnOffsetCommitRequest{Topics: []kmsg.TxnOffsetCommitRequestTopic{t}}, code)
		denied.Topics = append(denied.Topics, refused.Topics...)
		return true
	})
	if len(m.Topics) == 0 {
		return wire.Reply(denied)
	}
	resp, code := h.Coordinator.TxnOffsetCommit(ctx, &m)
	if code != codeNone {
		resp = refuseTxnOffsets(&m, txnCode(code, false, m.Version >= 4))
	}
	resp.Version, resp.Topics = m.Version, append(denied.Topics, resp.Topics...)
	return wire.Reply(resp)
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
