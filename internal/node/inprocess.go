package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// LocalClient returns a client that reaches the broker's handlers without a listener, and so without TLS or a login. The ACLs
// apply to its session. It cannot send the requests whose answer depends on a listener, such as Metadata and FindCoordinator.
func (n *Node) LocalClient(s acl.Session) kmsg.Requestor {
	return wire.LocalClient{Server: n.services.server, Session: s}
}

// EnsureInternalTopic creates a coordinator's topic as the first FindCoordinator would, unless it exists.
func (n *Node) EnsureInternalTopic(ctx context.Context, name string) error {
	spec := coordinator.TopicSpec(name, n.cfg.newTopicLayers()(n.Image()))
	return n.CreateMissingTopics(ctx, []kmsg.CreateTopicsRequestTopic{spec})
}

// ForceRebalance makes the members of a group that this broker coordinates revoke their partitions. Its error is a *kerr.Error.
func (n *Node) ForceRebalance(group string) error {
	code, unanswered := n.broker.coordinators.groups.ForceRebalance(group)
	if unanswered != nil {
		return unanswered
	}
	return kerr.ErrorForCode(code)
}
