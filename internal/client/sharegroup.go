package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeShareGroup asks for one group.
func (a *Admin) DescribeShareGroup(ctx context.Context, id string) (*kmsg.ShareGroupDescribeResponseGroup, error) {
	if err := a.RequireAPI(ctx, "describeShareGroups", kmsg.ShareGroupDescribe, "SHARE_GROUP_DESCRIBE"); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = []string{id}
	resp, err := Call[*kmsg.ShareGroupDescribeResponse](ctx, a, "describeShareGroups", req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, BrokerError(kerr.GroupIDNotFound.Code, nil)
	}
	if err := BrokerError(resp.Groups[0].ErrorCode, resp.Groups[0].ErrorMessage); err != nil {
		return nil, err
	}
	return &resp.Groups[0], nil
}

// ShareOffsets asks where a group begins in each partition that it has read.
func (a *Admin) ShareOffsets(ctx context.Context, id string) ([]ShareOffset, error) {
	if err := a.RequireAPI(ctx, "listShareGroupOffsets", kmsg.DescribeShareGroupOffsets, "DESCRIBE_SHARE_GROUP_OFFSETS"); err != nil {
		return nil, err
	}
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID, g.Topics = id, nil
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = append(req.Groups, g)
	resp, err := Call[*kmsg.DescribeShareGroupOffsetsResponse](ctx, a, "listShareGroupOffsets", req)
	if err != nil {
		return nil, err
	}
	var all []ShareOffset
	for _, g := range resp.Groups {
		if err := BrokerError(g.ErrorCode, g.ErrorMessage); err != nil {
			return nil, err
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					all = append(all, ShareOffset{TopicPartition{t.Topic, p.Partition}, p.StartOffset, p.Lag, p.LeaderEpoch})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b ShareOffset) int { return ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, nil
}

// A ShareOffset is where a share group begins in a partition; -1 is not known.
type ShareOffset struct {
	TopicPartition
	Start, Lag int64
	Epoch      int32
}
