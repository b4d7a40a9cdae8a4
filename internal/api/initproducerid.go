package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// InitProducerId, versions 0-5: v2 is flexible, v3 adds the id and epoch of a producer that resumes, v4 PRODUCER_FENCED, and
// v5 TRANSACTION_ABORTABLE. Without a transactional id, each call returns a new producer id with epoch 0. With one, the
// transaction coordinator decides.
func (h *Transactions) handleInitProducerID(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.InitProducerIDRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	resp := m.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	switch {
	case m.TransactionalID != nil && !req.Allowed(acl.Write, acl.TransactionalID, *m.TransactionalID):
		resp.ErrorCode = codeTransactionalIDAuthorization
	case m.TransactionalID == nil && !req.Session().HasAny(acl.Write, acl.Topic) &&
		!req.Allowed(acl.IdempotentWrite, acl.Cluster, acl.ClusterName):
		resp.ErrorCode = codeClusterAuthorization
	case (m.ProducerID == -1) != (m.ProducerEpoch == -1), m.TransactionalID != nil && *m.TransactionalID == "":
		resp.ErrorCode = codeInvalidRequest
	case m.TransactionalID != nil:
		r := h.Coordinator.InitProducerID(ctx, txn.Init{
			TransactionalID: *m.TransactionalID, TimeoutMs: m.TransactionTimeoutMillis, ProducerID: m.ProducerID,
			ProducerEpoch: m.ProducerEpoch,
		})
		resp.ErrorCode = txnCode(r.Code, m.Version >= 4, m.Version >= 5)
		resp.ProducerID = r.ProducerID
		resp.ProducerEpoch = r.ProducerEpoch
	default:
		id, code := h.Coordinator.NewProducerID(ctx)
		resp.ErrorCode = code
		if code == codeNone {
			resp.ProducerID, resp.ProducerEpoch = id, 0
		}
	}
	return wire.Reply(resp)
}
