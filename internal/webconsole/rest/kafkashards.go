package rest

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
)

// askEach sends each broker its request. A broker that is known to be silent gets none.
func (c *call) askEach(ctx context.Context, requests map[int32]kmsg.Request) []scatter.Answer[int32, kmsg.Response] {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	return scatter.Ask(slices.Sorted(maps.Keys(requests)), brokersAtOnce, func(id int32) (kmsg.Response, error) {
		if id != c.node.ID && c.view().WontAnswer(id) {
			return nil, silentBroker(id, c.view().Answers[id])
		}
		return c.askBroker(ctx, id, requests[id])
	}).Gather()
}

// leaderOf returns -1 for a partition that has no leader, or does not exist.
func (c *call) leaderOf(topic string, partition int32) int32 {
	if t := c.img.Topic(topic); t != nil && partition >= 0 && int(partition) < len(t.Partitions) {
		return t.Partitions[partition].Leader
	}
	return -1
}

// listOffsetsAtLeaders answers with an error code for each partition that has no leader, and fails if a leader does not answer.
func (c *call) listOffsetsAtLeaders(ctx context.Context, req *kmsg.ListOffsetsRequest) (kmsg.Response, error) {
	all, requests := kmsg.NewPtrListOffsetsResponse(), map[int32]kmsg.Request{}
	for _, t := range req.Topics {
		led := map[int32][]kmsg.ListOffsetsRequestTopicPartition{}
		offline := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			if leader := c.leaderOf(t.Topic, p.Partition); leader >= 0 {
				led[leader] = append(led[leader], p)
				continue
			}
			answer := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: kerr.LeaderNotAvailable.Code}
			offline.Partitions = append(offline.Partitions, answer)
		}
		all.Topics = append(all.Topics, offline)
		for leader, partitions := range led {
			share, begun := requests[leader].(*kmsg.ListOffsetsRequest)
			if !begun {
				share = new(*req)
				share.Topics, requests[leader] = nil, share
			}
			share.Topics = append(share.Topics, kmsg.ListOffsetsRequestTopic{Topic: t.Topic, Partitions: partitions})
		}
	}
	for _, answer := range c.askEach(ctx, requests) {
		if answer.Err != nil {
			return nil, answer.Err
		}
		all.Topics = append(all.Topics, answer.Value.(*kmsg.ListOffsetsResponse).Topics...)
	}
	return all, nil
}

// describeLogDirsAtLeaders fails if a leader does not answer.
func (c *call) describeLogDirsAtLeaders(ctx context.Context, req *kmsg.DescribeLogDirsRequest) (kmsg.Response, error) {
	all, requests := kmsg.NewPtrDescribeLogDirsResponse(), map[int32]kmsg.Request{}
	for _, t := range req.Topics {
		for _, n := range t.Partitions {
			if leader := c.leaderOf(t.Topic, n); leader >= 0 && requests[leader] == nil {
				requests[leader] = new(*req)
			}
		}
	}
	for _, answer := range c.askEach(ctx, requests) {
		if answer.Err != nil {
			return nil, answer.Err
		}
		all.Dirs = append(all.Dirs, answer.Value.(*kmsg.DescribeLogDirsResponse).Dirs...)
	}
	return all, nil
}
