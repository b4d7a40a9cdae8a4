package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

const pollEvery = 5 * time.Millisecond

// A requestor sends Kafka's requests to one node. Its client id is that of a node, so that no injected fault applies.
type requestor string

func (address requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	conn, err := (&peer.Dialer{ClientID: peer.ClientID(0)}).Connect(ctx, string(address))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Request(ctx, req)
}

// HasMajority reports whether the running nodes and some more can elect a controller.
func (c *Cluster) HasMajority(more ...int) bool {
	ids := slices.Compact(slices.Sorted(slices.Values(append(c.Running(), more...))))
	return 2*len(ids) > len(c.members)
}

var errNoMajority = errors.New("most nodes are stopped, so there is no controller: restart them first")

// anyNode returns a running node of a cluster that has a majority, and its metadata.
func (c *Cluster) anyNode() (requestor, *metadata.Image, error) {
	for _, id := range c.IDs() {
		if n := c.Node(id); n != nil && c.HasMajority() {
			return requestor(c.Addr(id)), n.Image(), nil
		}
	}
	return "", nil, errNoMajority
}

// everyNodeSees reports whether the metadata of all running nodes meets a condition.
func (c *Cluster) everyNodeSees(condition func(*metadata.Image) bool) bool {
	return !slices.ContainsFunc(c.IDs(), func(id int) bool {
		n := c.Node(id)
		return n != nil && !condition(n.Image())
	})
}

// MoveLeader makes a node the leader and the preferred replica of a partition, and returns when all nodes know that.
// With to == 0 it chooses the next running node. A node without a replica takes over the last one.
func (c *Cluster) MoveLeader(ctx context.Context, topic string, partition int32, to int) (leader int, _ error) {
	via, img, err := c.anyNode()
	if err != nil {
		return 0, err
	}
	t := img.Topic(topic)
	switch {
	case t == nil:
		return 0, fmt.Errorf("there is no topic %q", topic)
	case partition < 0 || int(partition) >= len(t.Partitions):
		return 0, fmt.Errorf("topic %s has no partition %d", topic, partition)
	}
	p := t.Partitions[partition]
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

// A Coordinator is a kind of coordinator, by its number in FindCoordinator.
type Coordinator int8

const (
	OfGroup Coordinator = iota
	OfTransaction
)

// findCoordinator waits until there is one. The first request for it creates the internal topic.
func (c *Cluster) findCoordinator(ctx context.Context, kind Coordinator, key string) (id int, _ error) {
	for {
		via, _, err := c.anyNode()
		if err != nil {
			return 0, err
		}
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: int8(kind), CoordinatorKeys: []string{key}}).RequestWith(ctx, via)
		if err != nil {
			return 0, err
		}
		found := resp.Coordinators[0]
		err = client.BrokerError(found.ErrorCode, found.ErrorMessage)
		if !errors.Is(err, kerr.CoordinatorNotAvailable) || !timing.Sleep(ctx, pollEvery) {
			return int(found.NodeID), err
		}
	}
}

// MoveCoordinator is MoveLeader for the partition that holds the state of a group or a transactional id.
func (c *Cluster) MoveCoordinator(ctx context.Context, kind Coordinator, key string, to int) (int, error) {
	if _, err := c.findCoordinator(ctx, kind, key); err != nil {
		return 0, err
	}
	_, img, err := c.anyNode()
	if err != nil {
		return 0, err
	}
	topic := coordinator.OffsetsTopic
	if kind == OfTransaction {
		topic = coordinator.TransactionsTopic
	}
	return c.MoveLeader(ctx, topic, coordinator.PartitionFor(img.Topic(topic), key), to)
}

// Rebalance removes one member from a consumer group, as the end of its session would, and returns its id. The group rebalances,
// and the member joins again. It does not wait for that, since the caller may be the one that polls.
func (c *Cluster) Rebalance(ctx context.Context, group string) (member string, err error) {
	for {
		member, err = c.removeMember(ctx, group)
		if !client.Is(err, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator) || !timing.Sleep(ctx, pollEvery) {
			return member, err
		}
	}
}

func (c *Cluster) removeMember(ctx context.Context, group string) (string, error) {
	id, err := c.findCoordinator(ctx, OfGroup, group)
	if err != nil {
		return "", err
	}
	via := requestor(c.Addr(id))
	members, err := membersOf(ctx, via, group)
	if errors.Is(err, kerr.GroupIDNotFound) || (err == nil && len(members) == 0) {
		return "", fmt.Errorf("there is no consumer group %q with members: wait until a consumer has joined it", group)
	}
	if err != nil {
		return "", err
	}
	resp, err := (&kmsg.LeaveGroupRequest{Group: group, Members: members[:1]}).RequestWith(ctx, via)
	if err != nil {
		return "", err
	}
	code := resp.ErrorCode
	for _, m := range resp.Members {
		code = cmp.Or(code, m.ErrorCode)
	}
	return members[0].MemberID, client.BrokerError(code, nil)
}

// membersOf describes a group of the consumer protocol, or else of the classic one.
func membersOf(ctx context.Context, via requestor, group string) (members []kmsg.LeaveGroupRequestMember, _ error) {
	reason := new("a test forced a rebalance")
	modern, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}).RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	if g := modern.Groups[0]; g.ErrorCode == 0 {
		for _, m := range g.Members {
			members = append(members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID, InstanceID: m.InstanceID, Reason: reason})
		}
		return members, nil
	}
	classic, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, m := range classic.Groups[0].Members {
		members = append(members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID, InstanceID: m.InstanceID, Reason: reason})
	}
	return members, client.BrokerError(classic.Groups[0].ErrorCode, nil)
}
