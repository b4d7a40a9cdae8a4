package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// EndTxn, versions 0-5: v2 knows PRODUCER_FENCED, v3 is flexible, v4 knows TRANSACTION_ABORTABLE; v5 is transactions v2, whose answer
// has the next transaction's producer id and epoch. The answer comes once the outcome is decided; markers follow it.
func (h *Transactions) handleEndTxn(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.EndTxnRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	if !req.Allowed(acl.Write, acl.TransactionalID, m.TransactionalID) {
		return wire.Reply(errorResponse(&m, kerr.TransactionalIDAuthorizationFailed))
	}
	resp := m.ResponseKind().(*kmsg.EndTxnResponse)
	end := txn.End{Producer: txn.Producer{TransactionalID: m.TransactionalID, ID: m.ProducerID, Epoch: m.ProducerEpoch}, Commit: m.Commit}
	if m.Version >= 5 {
		end.Version = txn.V2
	}
	r := h.Coordinator.EndTxn(ctx, end)
	resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = txnCode(r.Code, m.Version >= 2, m.Version >= 4), r.ProducerID, r.ProducerEpoch
	return wire.Reply(resp)
}
