package localcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
)

// MoveLeader makes a node the leader and the preferred replica of a partition, and returns when all nodes know that.
// With to == 0 it chooses the next running node. A node without a replica takes over the last one.
func (c *Cluster) MoveLeader(ctx context.Context, topic string, partition int32, to int) (leader int, _ error) {
	n, err := c.adminNode()
	if err != nil {
		return 0, err
	}
	t, err := findPartition(n.Image(), topic, partition)
	if err != nil {
		return 0, err
	}
	via, p := ownClient(n), t.Partitions[partition]
	if to, err = c.successor(int(p.Leader), to); err != nil {
		return 0, err
	}
	others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == int32(to) })
	replicas := append([]int32{int32(to)}, others...)[:len(p.Replicas)]
	resp, err := (&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}},
	}}).RequestWith(ctx, via)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err == nil {
		err = client.BrokerError(resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].ErrorMessage)
	}
	leads := func(img *metadata.Image) bool {
		now := img.TopicByID(t.ID)
		return now != nil && int(partition) < len(now.Partitions) && now.Partitions[partition].Leader == int32(to)
	}
	for err == nil && !c.everyNodeSees(leads) {
		// The election is refused until the node has caught up.
		_, err = (&kmsg.ElectLeadersRequest{
			TimeoutMillis: 30_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{partition}}},
		}).RequestWith(ctx, via)
		if !timing.Sleep(ctx, pollEvery) {
			err = ctx.Err()
		}
	}
	if err != nil {
		return 0, fmt.Errorf("making node %d the leader of %s-%d: %w", to, topic, partition, err)
	}
	c.log.Info("the test moved a leader", "topic", topic, "partition", partition, "leader", to)
	return to, nil
}

// successor checks the node that was asked for, or chooses one.
func (c *Cluster) successor(leader, asked int) (int, error) {
	running := c.Running()
	others := slices.DeleteFunc(slices.Clone(running), func(id int) bool { return id == leader })
	switch {
	case slices.Contains(running, asked):
		return asked, nil
	case asked != 0:
		return 0, fmt.Errorf("node %d does not run; the running nodes are %v", asked, running)
	case len(others) == 0:
		return 0, errors.New("no other node runs: start several brokers to move a leader or a coordinator")
	}
	next, _ := slices.BinarySearch(others, leader)
	return others[next%len(others)], nil
}

// A Coordinator is a kind of coordinator, by the topic that holds its state.
type Coordinator string

const (
	OfGroup       Coordinator = coordinator.OffsetsTopic
	OfTransaction Coordinator = coordinator.TransactionsTopic
)

// MoveCoordinator is MoveLeader for the partition that holds the state of a group or a transactional id.
func (c *Cluster) MoveCoordinator(ctx context.Context, kind Coordinator, key string, to int) (int, error) {
	n, err := c.adminNode()
	if err != nil {
		return 0, err
	}
	topic := string(kind)
	if err := n.EnsureInternalTopic(ctx, topic); err != nil {
		return 0, err
	}
	t, err := findPartition(n.Image(), topic, 0)
	if err != nil {
		return 0, err
	}
	return c.MoveLeader(ctx, topic, coordinator.PartitionFor(t, key), to)
}
