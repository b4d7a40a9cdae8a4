package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeShareGroups asks for share groups.
func (a *Admin) DescribeShareGroups(ctx context.Context, ids []string) Answers[*Group] {
	return askCoordinators(ctx, a, ids, func(ids []string, answers Answers[*Group]) error {
		if err := a.RequireAPI(ctx, "describeShareGroups", kmsg.ShareGroupDescribe, "SHARE_GROUP_DESCRIBE"); err != nil {
			return err
		}
		groups, err := a.DescribeGroups(ctx, ShareType, ids...)
		if err != nil {
			return err
		}
		for _, g := range groups {
			answers.set(g.ID, g, BrokerError(g.ErrorCode, g.ErrorMessage))
		}
		return nil
	})
}

// ShareOffsets asks where each group begins in each partition that it has read.
func (a *Admin) ShareOffsets(ctx context.Context, ids []string) Answers[[]ShareOffset] {
	return askCoordinators(ctx, a, ids, func(ids []string, answers Answers[[]ShareOffset]) error {
		if err := a.RequireAPI(ctx, "listShareGroupOffsets", kmsg.DescribeShareGroupOffsets, "DESCRIBE_SHARE_GROUP_OFFSETS"); err != nil {
			return err
		}
		req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		for _, id := range ids {
			g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
			g.GroupID, g.Topics = id, nil
			req.Groups = append(req.Groups, g)
		}
		resp, err := Call[*kmsg.DescribeShareGroupOffsetsResponse](ctx, a, "listShareGroupOffsets", req)
		if err != nil {
			return err
		}
		for _, g := range resp.Groups {
			answers.set(g.GroupID, shareOffsets(g), BrokerError(g.ErrorCode, g.ErrorMessage))
		}
		return nil
	})
}

func shareOffsets(g kmsg.DescribeShareGroupOffsetsResponseGroup) (all []ShareOffset) {
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				all = append(all, ShareOffset{TopicPartition{t.Topic, p.Partition}, p.StartOffset, p.Lag, p.LeaderEpoch})
			}
		}
	}
	slices.SortFunc(all, func(a, b ShareOffset) int { return ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all
}

// A ShareOffset is where a share group begins in a partition; -1 is not known.
type ShareOffset struct {
	TopicPartition
	Start, Lag int64
	Epoch      int32
}
