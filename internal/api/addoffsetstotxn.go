package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// AddOffsetsToTxn, versions 0-4: a client announces that it will commit a group's offsets in its transaction. v2 adds
// PRODUCER_FENCED, v3 is flexible, v4 adds TRANSACTION_ABORTABLE. Clients with transaction version 2 do not send it.
func (h *Transactions) handleAddOffsetsToTxn(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.AddOffsetsToTxnRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	if !req.Allowed(acl.Write, acl.TransactionalID, m.TransactionalID) {
		return wire.Reply(errorResponse(&m, kerr.TransactionalIDAuthorizationFailed))
	}
	if !req.Allowed(acl.Read, acl.Group, m.Group) {
		return wire.Reply(errorResponse(&m, kerr.GroupAuthorizationFailed))
	}
	resp := m.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	p := txn.Producer{TransactionalID: m.TransactionalID, ID: m.ProducerID, Epoch: m.ProducerEpoch}
	code := h.Coordinator.AddOffsets(ctx, p, m.Group)
	resp.ErrorCode = txnCode(code, m.Version >= 2, m.Version >= 4)
	return wire.Reply(resp)
}
