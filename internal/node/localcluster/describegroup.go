package localcluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
)

type groupKind int8

const (
	classicGroup groupKind = iota
	consumerGroup
	shareGroup
	streamsGroup
)

// A group is what its coordinator says of a group of any protocol. One that does not exist has no members.
type group struct {
	name        string
	coordinator *node.Node
	kind        groupKind
	state       string
	members     []groupMember
	// unassigned is set if the group is between two steps of an assignment, although its state may be Stable.
	unassigned bool
}

type groupMember struct {
	id, clientID string
	instanceID   *string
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
	g, offsets := &group{name: name}, n.Image().Topic(coordinator.OffsetsTopic)
	if offsets == nil {
		return g, nil
	}
	if g.coordinator, err = c.leaderNode(offsets.Name, coordinator.PartitionFor(offsets, name)); err != nil {
		return nil, err
	}
	describers := []func(context.Context, kmsg.Requestor) (code int16, _ error){
		classicGroup: g.describeClassic, consumerGroup: g.describeConsumer, shareGroup: g.describeShare, streamsGroup: g.describeStreams,
	}
	for kind, describe := range describers {
		code, err := describe(ctx, ownClient(g.coordinator))
		switch {
		case err != nil:
			return nil, err
		case code == 0:
			g.kind = groupKind(kind)
			return g, nil
		case code != kerr.GroupIDNotFound.Code && code != kerr.UnsupportedVersion.Code: // the latter: the protocol is turned off
			return nil, kerr.ErrorForCode(code)
		}
	}
	return g, nil
}

func (g *group) describeClassic(ctx context.Context, via kmsg.Requestor) (code int16, _ error) {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{g.name}}).RequestWith(ctx, via)
	if err != nil {
		return 0, err
	}
	d := resp.Groups[0]
	g.state = d.State
	for _, m := range d.Members {
		g.members = append(g.members, groupMember{m.MemberID, m.ClientID, m.InstanceID})
	}
	g.unassigned = classic.Cooperative(d.ProtocolType, d.Protocol) && hasUnassigned(d.Members, g.coordinator.Image())
	return d.ErrorCode, nil
}

// hasUnassigned reports whether cooperative members have fewer partitions than their topics. A second rebalance assigns the rest.
func hasUnassigned(members []kmsg.DescribeGroupsResponseGroupMember, img *metadata.Image) bool {
	subscribed, assigned := map[string]bool{}, map[string]int{}
	for _, m := range members {
		var subscription kmsg.ConsumerMemberMetadata
		var assignment kmsg.ConsumerMemberAssignment
		if subscription.ReadFrom(m.ProtocolMetadata) != nil || assignment.ReadFrom(m.MemberAssignment) != nil {
			continue // it has no partitions
		}
		for _, topic := range subscription.Topics {
			subscribed[topic] = true
		}
		for _, t := range assignment.Topics {
			assigned[t.Topic] += len(t.Partitions)
		}
	}
	for topic := range subscribed {
		if t := img.Topic(topic); t != nil && assigned[topic] < len(t.Partitions) {
			return true
		}
	}
	return false
}

func (g *group) describeConsumer(ctx context.Context, via kmsg.Requestor) (code int16, _ error) {
	resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.name}}).RequestWith(ctx, via)
	if err != nil {
		return 0, err
	}
	d := resp.Groups[0]
	g.state = d.State
	for _, m := range d.Members {
		g.members = append(g.members, groupMember{m.MemberID, m.ClientID, m.InstanceID})
	}
	return d.ErrorCode, nil
}

func (g *group) describeShare(ctx context.Context, via kmsg.Requestor) (code int16, _ error) {
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.name}}).RequestWith(ctx, via)
	if err != nil {
		return 0, err
	}
	d := resp.Groups[0]
	g.state = d.GroupState
	for _, m := range d.Members {
		g.members = append(g.members, groupMember{id: m.MemberID, clientID: m.ClientID})
		// A share group is Stable while the state of its partitions is being initialized.
		g.unassigned = g.unassigned || len(m.Assignment.TopicPartitions) == 0
	}
	return d.ErrorCode, nil
}

func (g *group) describeStreams(ctx context.Context, via kmsg.Requestor) (code int16, _ error) {
	resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{g.name}}).RequestWith(ctx, via)
	if err != nil {
		return 0, err
	}
	d := resp.Groups[0]
	g.state = d.State
	for _, m := range d.Members {
		g.members = append(g.members, groupMember{m.MemberID, m.ClientID, m.InstanceID})
	}
	return d.ErrorCode, nil
}
