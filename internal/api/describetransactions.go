package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeTransactions, version 0: the coordinator's state of transactional ids. A transaction lists all its partitions until it is
// complete, whereas Kafka leaves out those whose markers are written.
func (h *Transactions) handleDescribeTransactions(_ context.Context, req *wire.Request) wire.Response {
	var m kmsg.DescribeTransactionsRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	complete := coordinator.IsProducerLookup(&m.UnknownTags)
	resp := m.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	describe := func(i int) txn.Description { return h.Coordinator.Describe(m.TransactionalIDs[i]) }
	if complete && fromBroker(req) {
		found := h.Coordinator.DescribeForLookup(m.TransactionalIDs)
		describe = func(i int) txn.Description { return found[i] }
	}
	var size responseSize
	for i, id := range m.TransactionalIDs {
		t := kmsg.NewDescribeTransactionsResponseTransactionState()
		t.TransactionalID = id
		denied := (complete && !fromBroker(req)) || (!complete && !req.Allowed(acl.Describe, acl.TransactionalID, id))
		if denied {
			t.ErrorCode = codeTransactionalIDAuthorization
		} else if id == "" {
			t.ErrorCode = codeInvalidRequest
		}
		if t.ErrorCode != codeNone {
			resp.TransactionStates = append(resp.TransactionStates, t)
			continue
		}
		d := describe(i)
		t.ErrorCode = d.Code
		if d.Code == codeNone || d.State == txn.Ongoing { // a lookup gets both for a transaction in an uncommitted shard
			t.State = d.State.String()
			t.TimeoutMillis = d.TimeoutMs
			t.StartTimestamp = d.StartMs
			t.ProducerID, t.ProducerEpoch = d.ProducerID, d.ProducerEpoch
			for _, p := range d.Partitions {
				if !complete && !req.Has(acl.Describe, acl.Topic, p.Topic) {
					continue
				}
				rt := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
				rt.Topic, rt.Partitions = p.Topic, p.PartitionIDs
				t.Topics = append(t.Topics, rt)
			}
		}
		if err := size.add(req, &t); err != nil {
			return wire.Close(err)
		}
		resp.TransactionStates = append(resp.TransactionStates, t)
	}
	return wire.Reply(resp)
}
