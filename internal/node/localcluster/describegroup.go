package localcluster

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/node"
)

// A group is a description with the node that gave it. One that does not exist has no members.
type group struct {
	client.Group
	kind        string // such as client.ShareType
	coordinator *node.Node
}

// describeGroup is one attempt, for poll.
func (c *Cluster) describeGroup(ctx context.Context, name string) (*group, error) {
	if name == "" {
		return nil, errors.New("expected the name of a group")
	}
	n, err := c.newestNode()
	if err != nil {
		return nil, err
	}
	offsets := n.Image().Topic(coordinator.OffsetsTopic)
	if offsets == nil {
		return &group{}, nil
	}
	leader, err := c.leaderNode(offsets.Name, coordinator.PartitionFor(offsets, name))
	if err != nil {
		return nil, err
	}
	for _, kind := range []string{client.ClassicType, client.ConsumerType, client.ShareType, client.StreamsType} {
		groups, err := client.Once(ownClient(leader)).DescribeGroups(ctx, kind, name)
		if err != nil {
			return nil, err
		}
		switch g := groups[0]; g.ErrorCode {
		case 0:
			return &group{*g, kind, leader}, nil
		case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code: // the latter: the protocol is turned off
		default:
			return nil, kerr.ErrorForCode(g.ErrorCode)
		}
	}
	return &group{}, nil
}

// hasUnassigned reports whether the group is between two steps of an assignment, although its state may be Stable.
func (g *group) hasUnassigned() bool {
	if g.kind == client.ShareType { // it is Stable while the state of its partitions is being initialized
		return slices.ContainsFunc(g.Members, func(m client.GroupMember) bool { return len(m.Assignment) == 0 })
	}
	if !classic.Cooperative(g.ProtocolType, g.Assignor) {
		return false
	}
	// If cooperative members have fewer partitions than their topics, a second rebalance assigns the rest.
	subscribed, assigned := map[string]bool{}, map[string]int{}
	for _, m := range g.Members {
		for _, topic := range m.Subscribed {
			subscribed[topic] = true
		}
		for _, p := range m.Assigned {
			assigned[p.Topic]++
		}
	}
	img := g.coordinator.Image()
	for topic := range subscribed {
		if t := img.Topic(topic); t != nil && assigned[topic] < len(t.Partitions) {
			return true
		}
	}
	return false
}
