package client

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// A ConsumerGroup is what a coordinator says of a group, of either protocol. Epochs are nil in a classic one.
type ConsumerGroup struct {
	ID, State, Assignor    string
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

// DescribeConsumerGroup is DescribeConsumerGroups for one group.
func (a *Admin) DescribeConsumerGroup(ctx context.Context, id string) (*ConsumerGroup, error) {
	return a.DescribeConsumerGroups(ctx, []string{id}).Of(id)
}

// DescribeConsumerGroups asks for groups: as consumer groups, and then for the rest as classic ones.
func (a *Admin) DescribeConsumerGroups(ctx context.Context, ids []string) Answers[*ConsumerGroup] {
	return askCoordinators(ctx, a, ids, func(ids []string, answers Answers[*ConsumerGroup]) error {
		classic, err := a.describeConsumerProtocolGroups(ctx, ids, answers)
		if err != nil || len(classic) == 0 {
			return err
		}
		return a.describeClassicGroups(ctx, classic, answers)
	})
}

// CoordinatorAdmin returns an Admin for a group coordinator in this process. It has no connections, so it serves only
// DescribeConsumerGroup, CommittedOffsets, CommitGroupOffsets and the methods of Requests.
func CoordinatorAdmin(r Requests) *Admin {
	return &Admin{Requests: r, apis: map[kmsg.Key]int16{kmsg.ConsumerGroupDescribe: 0}}
}

// describeConsumerProtocolGroups returns the groups that do not exist with that protocol.
func (a *Admin) describeConsumerProtocolGroups(ctx context.Context, ids []string, answers Answers[*ConsumerGroup]) ([]string, error) {
	known, err := a.Supports(ctx, "describeConsumerGroups", int16(kmsg.ConsumerGroupDescribe))
	if err != nil || !known {
		return ids, err
	}
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = ids
	resp, err := Call[*kmsg.ConsumerGroupDescribeResponse](ctx, a, "describeConsumerGroups", req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Groups {
		switch r.ErrorCode {
		case 0:
			answers.set(r.Group, consumerProtocolGroup(r), nil)
		case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code:
		default:
			if r.ErrorCode != kerr.GroupAuthorizationFailed.Code && a.dial != nil {
				a.dial.observer.DescribeFailed(kmsg.ConsumerGroupDescribe, r.Group, r.ErrorCode)
			}
			answers.fail(r.Group, BrokerError(r.ErrorCode, r.ErrorMessage))
		}
	}
	return answers.lacking(ids), nil
}

func consumerProtocolGroup(r kmsg.ConsumerGroupDescribeResponseGroup) *ConsumerGroup {
	g := &ConsumerGroup{ID: r.Group, State: r.State, Assignor: r.AssignorName, Epoch: &r.Epoch, AssignmentEpoch: &r.AssignmentEpoch}
	for _, m := range r.Members {
		one := GroupMember{ID: m.MemberID, Host: m.ClientHost, ClientID: m.ClientID, Instance: m.InstanceID, Epoch: &m.MemberEpoch,
			HasTarget: true, Assigned: partitionsOf(m.Assignment), Target: partitionsOf(m.TargetAssignment)}
		if m.MemberType >= 0 {
			upgraded := m.MemberType == 1
			one.Upgraded = &upgraded
		}
		g.Members = append(g.Members, one)
	}
	return g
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

func (a *Admin) describeClassicGroups(ctx context.Context, ids []string, answers Answers[*ConsumerGroup]) error {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = ids
	resp, err := Call[*kmsg.DescribeGroupsResponse](ctx, a, "describeConsumerGroups", req)
	if err != nil {
		return err
	}
	for _, r := range resp.Groups {
		g, err := classicGroup(r)
		answers.set(r.Group, g, err)
	}
	return nil
}

func classicGroup(r kmsg.DescribeGroupsResponseGroup) (*ConsumerGroup, error) {
	if err := BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
		return nil, err
	}
	if r.ProtocolType != "" && r.ProtocolType != "consumer" {
		return nil, NewError(ErrArgument, "GroupId %s is not a consumer group (%s).", r.Group, r.ProtocolType)
	}
	g := &ConsumerGroup{ID: r.Group, State: r.State, Assignor: r.Protocol}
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
	Offset   int64
	Epoch    int32 // -1: not known
	Metadata string
}

// CommittedOffsets is CommittedOffsetsOfGroups for one group.
func (a *Admin) CommittedOffsets(ctx context.Context, group string) ([]CommittedOffset, error) {
	return a.CommittedOffsetsOfGroups(ctx, []string{group}).Of(group)
}

// CommittedOffsetsOfGroups lists what each group has committed, sorted.
func (a *Admin) CommittedOffsetsOfGroups(ctx context.Context, ids []string) Answers[[]CommittedOffset] {
	return askCoordinators(ctx, a, ids, func(ids []string, answers Answers[[]CommittedOffset]) error {
		req := kmsg.NewPtrOffsetFetchRequest()
		for _, id := range ids {
			g := kmsg.NewOffsetFetchRequestGroup()
			g.Group = id
			req.Groups = append(req.Groups, g)
		}
		resp, err := Call[*kmsg.OffsetFetchResponse](ctx, a, "listConsumerGroupOffsets", req)
		if err != nil {
			return err
		}
		for _, g := range resp.Groups {
			offsets, err := committedOffsets(g)
			answers.set(g.Group, offsets, err)
		}
		return nil
	})
}

func committedOffsets(g kmsg.OffsetFetchResponseGroup) (all []CommittedOffset, _ error) {
	if err := BrokerError(g.ErrorCode, nil); err != nil {
		return nil, err
	}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			if err := BrokerError(p.ErrorCode, nil); err != nil {
				return nil, err
			}
			if p.Offset >= 0 {
				partition := TopicPartition{Topic: t.Topic, Partition: p.Partition}
				all = append(all, CommittedOffset{partition, p.Offset, p.LeaderEpoch, *cmp.Or(p.Metadata, new(""))})
			}
		}
	}
	slices.SortFunc(all, func(a, b CommittedOffset) int { return ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, nil
}

// CommitGroupOffsets writes offsets for a group without members. Newer brokers want topics by id.
func (a *Admin) CommitGroupOffsets(ctx context.Context, id string, rows []PartitionOffset) error {
	var offsets []CommittedOffset
	for _, r := range rows {
		offsets = append(offsets, CommittedOffset{TopicPartition: r.TopicPartition, Offset: r.Offset})
	}
	return a.CommitWithMetadata(ctx, id, offsets)
}

// CommitWithMetadata is CommitGroupOffsets for offsets with metadata. It commits no leader epochs.
func (a *Admin) CommitWithMetadata(ctx context.Context, id string, rows []CommittedOffset) error {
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
	places := make(map[string]int, len(topics))
	for _, r := range rows {
		i, ok := places[r.Topic]
		if !ok {
			i = len(req.Topics)
			places[r.Topic] = i
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic, t.TopicID = r.Topic, ids[r.Topic]
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = r.Partition, r.Offset, -1, &r.Metadata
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
