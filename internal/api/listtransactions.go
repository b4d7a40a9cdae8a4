package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// ListTransactions, versions 0-2: v1 filters by duration, v2 by a pattern of ids. It lists the transactions that this node coordinates.
func (h *Transactions) handleListTransactions(_ context.Context, req *wire.Request) wire.Response {
	var m kmsg.ListTransactionsRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	complete := coordinator.IsProducerLookup(&m.UnknownTags)
	if complete && !req.Allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		return wire.Reply(errorResponse(&m, kerr.ClusterAuthorizationFailed))
	}
	resp := m.ResponseKind().(*kmsg.ListTransactionsResponse)
	if complete {
		resp.UnknownTags = m.UnknownTags
	}
	f := txn.Filter{ProducerIDs: m.ProducerIDFilters, LongerThanMs: m.DurationFilterMillis}
	if len(m.StateFilters) > 0 {
		f.States = []txn.State{}
	}
	for _, name := range m.StateFilters {
		if s, known := txn.StateNamed(name); known {
			f.States = append(f.States, s)
		} else {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	if p := m.TransactionalIDPattern; p != nil && *p != "" {
		var code int16
		if f.Pattern, code = txn.CompilePattern(*p); code != codeNone {
			resp.ErrorCode, resp.UnknownStateFilters = code, nil
			return wire.Reply(resp)
		}
	}
	listed, err := h.Coordinator.List(f, &m.UnknownTags)
	if err != nil {
		resp.ErrorCode = err.Code
	}
	for _, l := range listed {
		if !complete && !req.Has(acl.Describe, acl.TransactionalID, l.TransactionalID) {
			continue
		}
		t := kmsg.NewListTransactionsResponseTransactionState()
		t.TransactionalID = l.TransactionalID
		t.ProducerID = l.ProducerID
		t.TransactionState = l.State.String()
		resp.TransactionStates = append(resp.TransactionStates, t)
	}
	return wire.Reply(resp)
}
