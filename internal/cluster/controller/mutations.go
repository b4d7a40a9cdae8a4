package controller

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
)

// A mutator is the client of a request that creates or deletes partitions. It applies the client's ACLs and its
// controller_mutation_rate quota (KIP-599).
type mutator struct {
	acl.Session
	quotas     *quota.Manager
	strict     bool // the request's version knows THROTTLING_QUOTA_EXCEEDED
	throttleMs int32
}

func (c *Controller) mutator(ctx context.Context, strict bool) *mutator {
	m := &mutator{Session: acl.FromContext(ctx), strict: strict}
	if m.Principal.Name != "" {
		m.quotas = c.options.Quotas
	}
	return m
}

// may authorizes an operation that can be granted on the topic or on the whole cluster.
func (m *mutator) may(op acl.Operation, topic string) bool {
	return m.Has(op, acl.Cluster, acl.ClusterName) || m.Allowed(op, acl.Topic, topic)
}

// charge counts partitions against the client's controller_mutation_rate. It fails if the quota is exceeded and m is strict.
func (m *mutator) charge(partitions int) error {
	wait := m.quotas.Mutate(quota.Client{User: m.Principal.Name, ID: m.ClientID}, partitions, m.strict, time.Now())
	m.throttleMs = max(m.throttleMs, int32(wait.Milliseconds()))
	if wait > 0 && m.strict {
		return refuse(kerr.ThrottlingQuotaExceeded, "The throttling quota has been exceeded.")
	}
	return nil
}
