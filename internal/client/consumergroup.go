package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// A ConsumerGroup is what a coordinator says of a group, of either protocol. Epochs are nil in a classic one.
type ConsumerGroup struct {
	ID, State, Assignor    string
	Coordinator            Coordinator
	Epoch, AssignmentEpoch *int32
	Members                []GroupMember
}

// A GroupMember is a member of a group, with its partitions in order.
type GroupMember struct {
	ID, Host, ClientID string
	Instance           *string
	Epoch              *int32 // nil: a member of the classic protocol
	Upgraded           *bool  // nil: the coordinator does not tell
	Assigned, Target   []TopicPartition
	HasTarget          bool
	Owned              []TopicPartition // what a classic member had when it last joined
}

// IsClassic reports whether the member uses the classic protocol, even in a group of the consumer protocol.
func (m GroupMember) IsClassic() bool { return m.Epoch == nil || (m.Upgraded != nil && !*m.Upgraded) }

// Rebalancing reports whether a classic group is in a rebalance. Between the two steps of a cooperative one it is
// Stable, but the revoked partitions have no member.
func (g *ConsumerGroup) Rebalancing() bool {
	assigned, owned := map[TopicPartition]bool{}, []TopicPartition(nil)
	for _, m := range g.Members {
		owned = append(owned, m.Owned...)
		for _, p := range m.Assigned {
			assigned[p] = true
		}
	}
	betweenSteps := slices.ContainsFunc(owned, func(p TopicPartition) bool { return !assigned[p] })
	return g.State == "PreparingRebalance" || g.State == "CompletingRebalance" || betweenSteps
}

// DescribeConsumerGroup asks for one group: as a consumer group, then as a classic one.
func (a *Admin) DescribeConsumerGroup(ctx context.Context, id string) (*ConsumerGroup, error) {
	g, err := a.DescribeMembers(ctx, id)
	if err != nil {
		return nil, err
	}
	g.Coordinator, err = a.FindCoordinator(ctx, "findCoordinator", id)
	return g, err
}

// DescribeMembers is DescribeConsumerGroup without the coordinator's address.
func (a *Admin) DescribeMembers(ctx context.Context, id string) (*ConsumerGroup, error) {
	g, err := a.describeConsumerProtocolGroup(ctx, id)
	if g == nil && err == nil {
		return a.describeClassicGroup(ctx, id)
	}
	return g, err
}

// CoordinatorAdmin returns an Admin for a group coordinator in this process. It has no connections, so it serves only
// DescribeMembers, CommittedOffsets, CommitGroupOffsets and the methods of Requests.
func CoordinatorAdmin(r Requests) *Admin {
	return &Admin{Requests: r, apis: map[kmsg.Key]int16{kmsg.ConsumerGroupDescribe: 0}}
}

// describeConsumerProtocolGroup returns nil if there is no such group.
func (a *Admin) describeConsumerProtocolGroup(ctx context.Context, id string) (*ConsumerGroup, error) {
	known, err := a.Supports(ctx, "describeConsumerGroups", int16(kmsg.ConsumerGroupDescribe))
	if err != nil || !known {
		return nil, err
	}
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{id}
	resp, err := Call[*kmsg.ConsumerGroupDescribeResponse](ctx, a, "describeConsumerGroups", req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, nil
	}
	r := resp.Groups[0] // the one that was asked for
	switch r.ErrorCode {
	case 0:
	case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code:
		return nil, nil
	default:
		if r.ErrorCode != kerr.GroupAuthorizationFailed.Code && a.dial != nil {
			a.dial.observer.DescribeFailed(kmsg.ConsumerGroupDescribe, id, r.ErrorCode)
		}
		return nil, BrokerError(r.ErrorCode, r.ErrorMessage)
	}
	g := &ConsumerGroup{ID: id, State: r.State, Assignor: r.AssignorName, Epoch: &r.Epoch, AssignmentEpoch: &r.AssignmentEpoch}
	for _, m := range r.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Instance: m.InstanceID, Epoch: &m.MemberEpoch,
			HasTarget: true, Assigned: partitionsOf(m.Assignment), Target: partitionsOf(m.TargetAssignment)}
		if m.MemberType >= 0 {
			upgraded := m.MemberType == 1
			one.Upgraded = &upgraded
		}
		g.Members = append(g.Members, one)
	}
	return g, nil
}

func partitionsOf(assignment kmsg.Assignment) []TopicPartition {
	var all []TopicPartition
	for _, t := range assignment.TopicPartitions {
		for _, p := range t.Partitions {
			all = append(all, TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	slices.SortFunc(all, ComparePartitions)
	return all
}

func (a *Admin) describeClassicGroup(ctx context.Context, id string) (*ConsumerGroup, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{id}
	resp, err := Call[*kmsg.DescribeGroupsResponse](ctx, a, "describeConsumerGroups", req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, BrokerError(kerr.GroupIDNotFound.Code, nil)
	}
	r := resp.Groups[0] // the one that was asked for
	if err := BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
		return nil, err
	}
	if r.ProtocolType != "" && r.ProtocolType != "consumer" {
		return nil, NewError(ErrArgument, "GroupId %s is not a consumer group (%s).", id, r.ProtocolType)
	}
	g := &ConsumerGroup{ID: id, State: r.State, Assignor: r.Protocol}
	for _, m := range r.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Instance: m.InstanceID}
		if s, _, err := kmeta.ReadSubscription(m.ProtocolMetadata); err == nil {
			for _, t := range s.OwnedPartitions {
				for _, p := range t.Partitions {
					one.Owned = append(one.Owned, TopicPartition{Topic: t.Topic, Partition: p})
				}
			}
		}
		var assignment kmsg.ConsumerMemberAssignment
		if len(m.MemberAssignment) > 0 && assignment.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range assignment.Topics {
				for _, p := range t.Partitions {
					one.Assigned = append(one.Assigned, TopicPartition{Topic: t.Topic, Partition: p})
				}
			}
		}
		slices.SortFunc(one.Assigned, ComparePartitions)
		g.Members = append(g.Members, one)
	}
	return g, nil
}

// A CommittedOffset is a group's position in a partition.
type CommittedOffset struct {
	TopicPartition
	Offset int64
	Epoch  int32 // -1: not known
}

// CommittedOffsets lists what a group has committed, sorted.
func (a *Admin) CommittedOffsets(ctx context.Context, group string) ([]CommittedOffset, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = append(req.Groups, g)
	resp, err := Call[*kmsg.OffsetFetchResponse](ctx, a, "listConsumerGroupOffsets", req)
	if err != nil {
		return nil, err
	}
	var all []CommittedOffset
	for _, g := range resp.Groups {
		if err := BrokerError(g.ErrorCode, nil); err != nil {
			return nil, err
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if err := BrokerError(p.ErrorCode, nil); err != nil {
					return nil, err
				}
				if p.Offset >= 0 {
					all = append(all, CommittedOffset{TopicPartition{Topic: t.Topic, Partition: p.Partition}, p.Offset, p.LeaderEpoch})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b CommittedOffset) int { return ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, nil
}

// CommitGroupOffsets writes offsets for a group without members. Newer brokers want topics by id.
func (a *Admin) CommitGroupOffsets(ctx context.Context, id string, rows []PartitionOffset) error {
	var partitions []TopicPartition
	for _, r := range rows {
		partitions = append(partitions, r.TopicPartition)
	}
	topics := TopicsOf(partitions)
	meta, err := a.Metadata(ctx, "describeTopics", topics)
	if err != nil {
		return err
	}
	ids := make(map[string][16]byte, len(topics))
	for _, t := range meta.Topics {
		if err := BrokerError(t.ErrorCode, nil); err != nil {
			return err
		}
		ids[*t.Topic] = t.TopicID
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = id, -1
	for _, r := range rows {
		i := slices.IndexFunc(req.Topics, func(t kmsg.OffsetCommitRequestTopic) bool { return t.Topic == r.Topic })
		if i < 0 {
			i = len(req.Topics)
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic, t.TopicID = r.Topic, ids[r.Topic]
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = r.Partition, r.Offset, -1, new(string)
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
	}
	resp, err := Call[*kmsg.OffsetCommitResponse](ctx, a, "alterConsumerGroupOffsets", req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := BrokerError(p.ErrorCode, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
