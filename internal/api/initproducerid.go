package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// InitProducerId, versions 0-5: v2 flexible, v3 producer id and epoch of one who goes on, v4 knows PRODUCER_FENCED, v5 TRANSACTION_ABORTABLE.
// Without a transactional id each call gives a new producer id of epoch 0. With one, its coordinator says what the producer is.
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
	case m.TransactionalID == nil && !req.Session().HasAny(acl.Write, acl.Topic) && !req.Allowed(acl.IdempotentWrite, acl.Cluster, acl.ClusterName):
		resp.ErrorCode = codeClusterAuthorization
	case (m.ProducerID == -1) != (m.ProducerEpoch == -1), m.TransactionalID != nil && *m.TransactionalID == "":
		resp.ErrorCode = codeInvalidRequest
	case m.TransactionalID != nil:
		r := h.Coordinator.InitProducerID(ctx, txn.Init{
			TransactionalID: *m.TransactionalID, TimeoutMs: m.TransactionTimeoutMillis, ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch,
		})
		resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = txnCode(r.Code, m.Version >= 4, m.Version >= 5), r.ProducerID, r.ProducerEpoch
	default:
		id, code := h.Coordinator.NewProducerID(ctx)
		if resp.ErrorCode = code; code == codeNone {
			resp.ProducerID, resp.ProducerEpoch = id, 0
		}
	}
	return wire.Reply(resp)
}
