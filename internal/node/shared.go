package node

import (
	"context"
	"slices"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/wire"
)

// shared holds the parts that a node has whatever its roles, and on which the broker and the controller build.
type shared struct {
	*store
	net    *network
	quorum *metadataQuorum
	access *access
	memory *memory.Budget
	hooks  TestHooks
}

func openShared(ctx context.Context, reserved *ports, s *store, auditLog *audit.Log, o Options) (*shared, error) {
	w := newNetwork(reserved, s)
	q, err := openQuorum(ctx, s, w)
	if err != nil {
		return nil, err
	}
	a := newAccess(q, auditLog)
	w.watchStores(a.isNodeUser)
	return &shared{store: s, net: w, quorum: q, access: a, memory: budgetOf(o, s.cfg.Network.QueuedBytesMax), hooks: o.Hooks}, nil
}

// apiNode describes this node to request handlers, which read the metadata from image.
func (s *shared) apiNode(image func() *metadata.Image) *api.Node {
	return &api.Node{
		ID: s.id, ClusterID: s.clusterID, Image: image, Config: s.cfg.newTopicLayers(), Advertised: s.net.advertised,
		Log: s.log, Authorizer: s.access.authorizer, Audit: s.access.audit, Quotas: s.access.quotas,
		TLS:          api.TLS{Check: s.net.checkTLS, Reload: s.net.reloadTLS},
		KRaftVersion: func() int16 { return s.quorum.Status().Load().Voters.KRaftVersion },
	}
}

// newServer returns a server to which the node's connection limits apply, and whose connections end with their users.
func (s *shared) newServer(apis []wire.API, requestBytesMax int32) *wire.Server {
	server := wire.NewServer(apis, wire.Limits{
		RequestBytesMax: requestBytesMax,
		OnLogin:         s.access.auditLogin,
		Memory:          s.memory,
		IsNode:          s.access.isNode,
		IdleMax:         s.cfg.Network.IdleMax,
	}, s.loggers.named(loggerWire))
	s.net.servers = append(s.net.servers, server)
	if slices.ContainsFunc(s.net.listeners, func(l *listener) bool { return l.login != nil }) {
		s.run(func(ctx context.Context) { s.closeWithdrawn(ctx, server) })
	}
	return server
}

// budgetOf returns the memory budget of a node. One on a simulated network has its own, because waiters cannot be shared between
// bubbles of testing/synctest.
func budgetOf(o Options, queuedBytesMax int64) *memory.Budget {
	budget := memory.Process()
	if o.Dial != nil {
		budget = memory.NewBudget(budget.Limit())
	}
	if queuedBytesMax > 0 {
		return budget.WithRequests(queuedBytesMax)
	}
	return budget
}
