package client

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rebalancing reports whether a classic group is in a rebalance. Between the two steps of a cooperative one it is
// Stable, but the revoked partitions have no member.
func (g *Group) Rebalancing() bool {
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
func (a *Admin) DescribeConsumerGroup(ctx context.Context, id string) (*Group, error) {
	return a.DescribeConsumerGroups(ctx, []string{id}).Of(id)
}

// DescribeConsumerGroups asks for groups: as consumer groups, and then for the rest as classic ones.
func (a *Admin) DescribeConsumerGroups(ctx context.Context, ids []string) Answers[*Group] {
	return askCoordinators(ctx, a, ids, func(ids []string, answers Answers[*Group]) error {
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
func (a *Admin) describeConsumerProtocolGroups(ctx context.Context, ids []string, answers Answers[*Group]) ([]string, error) {
	known, err := a.Supports(ctx, "describeConsumerGroups", int16(kmsg.ConsumerGroupDescribe))
	if err != nil || !known {
		return ids, err
	}
	groups, err := a.DescribeGroups(ctx, ConsumerType, ids...)
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		switch g.ErrorCode {
		case 0:
			answers.set(g.ID, g, nil)
		case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code:
		default:
			if g.ErrorCode != kerr.GroupAuthorizationFailed.Code && a.dial != nil {
				a.dial.observer.DescribeFailed(kmsg.ConsumerGroupDescribe, g.ID, g.ErrorCode)
			}
			answers.fail(g.ID, BrokerError(g.ErrorCode, g.ErrorMessage))
		}
	}
	return answers.lacking(ids), nil
}

func (a *Admin) describeClassicGroups(ctx context.Context, ids []string, answers Answers[*Group]) error {
	groups, err := a.DescribeGroups(ctx, ClassicType, ids...)
	if err != nil {
		return err
	}
	for _, g := range groups {
		switch {
		case g.ErrorCode != 0:
			answers.fail(g.ID, BrokerError(g.ErrorCode, g.ErrorMessage))
		case !g.hasConsumers():
			answers.fail(g.ID, NewError(ErrArgument, "GroupId %s is not a consumer group (%s).", g.ID, g.ProtocolType))
		default:
			answers.set(g.ID, g, nil)
		}
	}
	return nil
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
