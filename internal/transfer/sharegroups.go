package transfer

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// For a share group, a backup has only the start offsets. After a restore, acknowledged records above them are delivered again.

// fetchStartOffsets returns the start offsets of the named share groups in the given topics, from their coordinator at address.
func (c *Cluster) fetchStartOffsets(
	ctx context.Context, address string, names []string, topics map[string]bool,
) (groups []Group, _ error) {
	for names := range slices.Chunk(names, ItemsPerRequest) {
		req := &kmsg.DescribeShareGroupOffsetsRequest{}
		for _, name := range names {
			req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
		}
		// Version 0 has no lag. Computing the lag would wait for the leader of each partition, while commits are paused.
		const withoutLag = 0
		limited := client.UpTo{Request: req, Version: withoutLag}
		resp, err := client.Ask[*kmsg.DescribeShareGroupOffsetsResponse](ctx, c.Direct, address, limited)
		if err != nil {
			return nil, err
		}
		for _, g := range resp.Groups {
			group := Group{Name: g.GroupID, Share: true}
			code := g.ErrorCode
			for _, t := range g.Topics {
				if !topics[t.Topic] { // a topic that is not backed up may be offline, and its errors do not matter
					continue
				}
				for _, p := range t.Partitions {
					deleted := p.ErrorCode == kerr.UnknownTopicOrPartition.Code || p.ErrorCode == kerr.UnknownTopicID.Code
					if deleted {
						continue
					}
					code = cmp.Or(code, p.ErrorCode)
					if p.StartOffset >= 0 {
						group.Offsets = append(group.Offsets, GroupOffset{Topic: t.Topic, Partition: p.Partition, Offset: p.StartOffset})
					}
				}
			}
			if code != 0 && code != kerr.GroupIDNotFound.Code {
				return nil, ResponseError(code, g.ErrorMessage, "reading the offsets of share group %q", g.GroupID)
			}
			groups = append(groups, group)
		}
	}
	return groups, nil
}

func (c *Cluster) setStartOffsets(ctx context.Context, address, group string, offsets []GroupOffset) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		partition := kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: o.Offset}
		t.Partitions = append(t.Partitions, partition)
	}
	resp, err := client.Ask[*kmsg.AlterShareGroupOffsetsResponse](ctx, c.Direct, address, req)
	if err != nil {
		return err
	}
	code, message := resp.ErrorCode, resp.ErrorMessage
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code, message = cmp.Or(code, p.ErrorCode), cmp.Or(message, p.ErrorMessage)
		}
	}
	if code == kerr.NonEmptyGroup.Code {
		return errHasMembers(group)
	}
	return ResponseError(code, message, "setting the offsets of share group %q", group)
}
