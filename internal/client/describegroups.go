package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// The types of groups, as brokers spell them. Each has a request of its own to describe it.
const (
	ClassicType  = "classic"
	ConsumerType = "consumer"
	ShareType    = "share"
	StreamsType  = "streams"
)

// A Group is what a coordinator says of a group of any type.
type Group struct {
	ID, State, Assignor    string
	ProtocolType           string // of a classic group
	Epoch, AssignmentEpoch *int32 // nil in a classic group
	Members                []GroupMember

	// ErrorCode and ErrorMessage are the coordinator's refusal. The methods of Admin return it as an error.
	ErrorCode    int16
	ErrorMessage *string
}

// A GroupMember is a member of a group. Only a consumer has partitions, since other classic protocols assign opaque bytes.
type GroupMember struct {
	ID, Host, ClientID string
	Instance           *string
	Epoch              *int32           // nil: a member of the classic protocol
	Upgraded           *bool            // nil: the coordinator does not tell
	Assignment         []Portion        // as the coordinator sent it
	Assigned, Target   []TopicPartition // in order. For a streams group, see StreamsGroup.Consumers
	HasTarget          bool
	Subscribed         []string         // the topics of a classic member, once it has an assignment
	Owned              []TopicPartition // what a classic member had when it last joined
}

// A Portion is a member's partitions of one topic or, in a streams group, its active tasks of one subtopology.
type Portion struct {
	Name       string
	Partitions []int32
}

// IsClassic reports whether the member uses the classic protocol, even in a group of the consumer protocol.
func (m GroupMember) IsClassic() bool { return m.Epoch == nil || (m.Upgraded != nil && !*m.Upgraded) }

// DescribeGroups sends the request that describes groups of one type. An unknown type counts as classic.
func (r Requests) DescribeGroups(ctx context.Context, groupType string, ids ...string) ([]*Group, error) {
	switch groupType {
	case ConsumerType:
		req := &kmsg.ConsumerGroupDescribeRequest{Groups: ids}
		resp, err := Call[*kmsg.ConsumerGroupDescribeResponse](ctx, r, "describeConsumerGroups", req)
		if err != nil {
			return nil, err
		}
		return convertEach(resp.Groups, consumerGroup), nil
	case ShareType:
		req := &kmsg.ShareGroupDescribeRequest{GroupIDs: ids}
		resp, err := Call[*kmsg.ShareGroupDescribeResponse](ctx, r, "describeShareGroups", req)
		if err != nil {
			return nil, err
		}
		return convertEach(resp.Groups, shareGroup), nil
	case StreamsType:
		req := &kmsg.StreamsGroupDescribeRequest{Groups: ids}
		resp, err := Call[*kmsg.StreamsGroupDescribeResponse](ctx, r, "describeStreamsGroups", req)
		if err != nil {
			return nil, err
		}
		return convertEach(resp.Groups, streamsGroup), nil
	}
	req := &kmsg.DescribeGroupsRequest{Groups: ids}
	resp, err := Call[*kmsg.DescribeGroupsResponse](ctx, r, "describeConsumerGroups", req)
	if err != nil {
		return nil, err
	}
	return convertEach(resp.Groups, classicGroup), nil
}

func convertEach[T any](described []T, convert func(T) *Group) (groups []*Group) {
	for _, d := range described {
		groups = append(groups, convert(d))
	}
	return groups
}

func classicGroup(d kmsg.DescribeGroupsResponseGroup) *Group {
	g := &Group{
		ID: d.Group, State: d.State, Assignor: d.Protocol, ProtocolType: d.ProtocolType,
		ErrorCode: d.ErrorCode, ErrorMessage: d.ErrorMessage,
	}
	for _, m := range d.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Instance: m.InstanceID}
		if g.hasConsumers() {
			one.readConsumerProtocol(m.ProtocolMetadata, m.MemberAssignment)
		}
		g.Members = append(g.Members, one)
	}
	return g
}

// hasConsumers reports whether a classic group is one of consumers. A group that only stores offsets has no protocol type.
func (g *Group) hasConsumers() bool {
	return g.ProtocolType == "" || g.ProtocolType == kmeta.ConsumerProtocolType
}

// readConsumerProtocol leaves out what it cannot read: clients write these bytes, and they are empty during a rebalance.
func (m *GroupMember) readConsumerProtocol(subscriptionBytes, assignmentBytes []byte) {
	subscription, _, err := kmeta.ReadSubscription(subscriptionBytes)
	if err != nil {
		subscription = kmeta.ConsumerSubscription{}
	}
	for _, t := range subscription.OwnedPartitions {
		m.Owned = appendPartitions(m.Owned, t.Topic, t.Partitions)
	}
	var assignment kmsg.ConsumerMemberAssignment
	if assignment.ReadFrom(assignmentBytes) != nil {
		return
	}
	for _, t := range assignment.Topics {
		m.Assignment = append(m.Assignment, Portion{t.Topic, t.Partitions})
	}
	m.Assigned, m.Subscribed = partitionsOf(m.Assignment), subscription.Topics
}

func consumerGroup(d kmsg.ConsumerGroupDescribeResponseGroup) *Group {
	g := &Group{
		ID: d.Group, State: d.State, Assignor: d.AssignorName, Epoch: new(d.Epoch), AssignmentEpoch: new(d.AssignmentEpoch),
		ErrorCode: d.ErrorCode, ErrorMessage: d.ErrorMessage,
	}
	for _, m := range d.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Instance: m.InstanceID, Epoch: new(m.MemberEpoch)}
		one.Assignment = portionsOf(m.Assignment)
		one.Assigned = partitionsOf(one.Assignment)
		one.Target, one.HasTarget = partitionsOf(portionsOf(m.TargetAssignment)), true
		if m.MemberType >= 0 {
			one.Upgraded = new(m.MemberType == 1)
		}
		g.Members = append(g.Members, one)
	}
	return g
}

func shareGroup(d kmsg.ShareGroupDescribeResponseGroup) *Group {
	g := &Group{
		ID: d.GroupID, State: d.GroupState, Assignor: d.Assignor, Epoch: new(d.GroupEpoch), AssignmentEpoch: new(d.AssignmentEpoch),
		ErrorCode: d.ErrorCode, ErrorMessage: d.ErrorMessage,
	}
	for _, m := range d.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Epoch: new(m.MemberEpoch)}
		for _, t := range m.Assignment.TopicPartitions {
			one.Assignment = append(one.Assignment, Portion{t.Topic, t.Partitions})
		}
		one.Assigned = partitionsOf(one.Assignment)
		g.Members = append(g.Members, one)
	}
	return g
}

func streamsGroup(d kmsg.StreamsGroupDescribeResponseGroup) *Group {
	g := &Group{
		ID: d.Group, State: d.State, Epoch: new(d.Epoch), AssignmentEpoch: new(d.AssignmentEpoch),
		ErrorCode: d.ErrorCode, ErrorMessage: d.ErrorMessage,
	}
	for _, m := range d.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Instance: m.InstanceID, Epoch: new(m.MemberEpoch)}
		for _, t := range m.Assignment.ActiveTasks {
			one.Assignment = append(one.Assignment, Portion{t.SubtopologyID, t.Partitions})
		}
		g.Members = append(g.Members, one)
	}
	return g
}

func portionsOf(assignment kmsg.Assignment) (portions []Portion) {
	for _, t := range assignment.TopicPartitions {
		portions = append(portions, Portion{t.Topic, t.Partitions})
	}
	return portions
}

// partitionsOf returns the partitions in order.
func partitionsOf(topics []Portion) (all []TopicPartition) {
	for _, t := range topics {
		all = appendPartitions(all, t.Name, t.Partitions)
	}
	slices.SortFunc(all, ComparePartitions)
	return all
}

func appendPartitions(all []TopicPartition, topic string, partitions []int32) []TopicPartition {
	for _, p := range partitions {
		all = append(all, TopicPartition{Topic: topic, Partition: p})
	}
	return all
}
