package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// EndTxn, versions 0-5: v2 adds PRODUCER_FENCED, v3 is flexible, v4 adds TRANSACTION_ABORTABLE. v5 is transaction version 2, whose
// response has the producer id and epoch for the next transaction. The response follows the decision, and precedes the markers.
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
	resp.ErrorCode = txnCode(r.Code, m.Version >= 2, m.Version >= 4)
	resp.ProducerID = r.ProducerID
	resp.ProducerEpoch = r.ProducerEpoch
	return wire.Reply(resp)
}
