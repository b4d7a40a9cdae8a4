package classic

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// Cooperative reports whether the members of a group with this protocol keep their partitions while they rejoin (KIP-429).
// Only the assignor's name tells that.
func Cooperative(protocolType, protocol string) bool {
	return protocolType == kmeta.ConsumerProtocolType && strings.Contains(protocol, "cooperative")
}

// KeepsTasks reports whether members keep their work through any rebalance that ForceRebalance can cause. Kafka Streams and
// incremental Kafka Connect do, because only their own assignors can write an assignment that takes a task away.
func (c *Group) KeepsTasks() bool {
	hasTasks := func(p kmeta.ClassicProtocol) bool {
		if c.protocolType == "connect" {
			return p.Name != "default" // the eager protocol
		}
		return c.protocolType == kmeta.ConsumerProtocolType && p.Name == "stream"
	}
	return slices.ContainsFunc(c.members, func(m *member) bool { return slices.ContainsFunc(m.protocols, hasTasks) })
}

// ForceRebalance begins a rebalance, unless one is being prepared. An eager member revokes its partitions before it rejoins.
// A cooperative one revokes only what its next assignment lacks, so assignments are withheld.
func (c *Group) ForceRebalance(now time.Time) core.Effect {
	c.revokeAll = true
	if c.state == statePreparing {
		return core.Effect{}
	}
	return c.prepare(now, core.CauseForced)
}

// withhold takes all partitions out of the assignments while a cooperative member owns any, and reports whether it did.
// A member that revokes partitions begins the next rebalance. That may come before another member has its assignment,
// so several generations may be needed.
func (c *Group) withhold(assignments map[string][]byte) bool {
	if !Cooperative(c.protocolType, c.protocol) || !slices.ContainsFunc(c.members, c.ownsPartitions) {
		return false
	}
	for id, encoded := range assignments {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(encoded) == nil {
			a.Topics = nil
			assignments[id] = a.AppendTo(nil)
		}
	}
	return true
}

// ownsPartitions reports whether a member has joined with partitions that it has not revoked.
func (c *Group) ownsPartitions(m *member) bool {
	var subscription kmsg.ConsumerMemberMetadata
	if subscription.ReadFrom(m.metadata(c.protocol)) != nil {
		return false
	}
	return slices.ContainsFunc(subscription.OwnedPartitions, func(t kmsg.ConsumerMemberMetadataOwnedPartition) bool {
		return len(t.Partitions) > 0
	})
}
