package quiretest

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/node/localcluster"
)

// actionTimeout bounds what the methods of this file wait for. Each fails the test if it cannot do its work.
const actionTimeout = 30 * time.Second

// result is Cluster.do for an action with a result.
func result[T any](c *Cluster, action func(context.Context) (T, error)) (value T) {
	c.t.Helper()
	c.do(actionTimeout, func(ctx context.Context) (err error) {
		value, err = action(ctx)
		return err
	})
	return value
}

// CreateTopic creates a topic that does not exist. Each config has the form "key=value".
func (c *Cluster) CreateTopic(name string, partitions int32, configs ...string) {
	c.t.Helper()
	topic := topicOf(name, partitions, configs)
	requireValues(c.t, topic)
	c.do(actionTimeout, func(ctx context.Context) error { return c.nodes.CreateTopic(ctx, topic) })
}

// DeleteData deletes the records of the topics of [WithTopic], restores their configs, and aborts their open transactions. Their
// offsets go on counting, so a consumer that still runs misses no later record. It deletes the other topics,
// and the groups without members. It does the same for the topics of [WithApply], and applies those files again.
//
// Schemas stay, because serializers cache their ids. To start again from id 1, delete the topic _schemas and make new serializers.
func (c *Cluster) DeleteData() {
	c.t.Helper()
	c.do(actionTimeout, c.nodes.DeleteData)
}

// Leader returns the node that leads a partition. After a kill, it waits for the next leader.
func (c *Cluster) Leader(topic string, partition int32) int {
	c.t.Helper()
	return result(c, func(ctx context.Context) (int, error) { return c.nodes.Leader(ctx, topic, partition) })
}

// Records returns the committed records of a topic, ordered by partition and offset. It waits until there are at least atLeast.
func (c *Cluster) Records(topic string, atLeast int) []*kgo.Record {
	c.t.Helper()
	return result(c, func(ctx context.Context) ([]*kgo.Record, error) { return c.nodes.Records(ctx, topic, atLeast) })
}

// MoveLeader makes a node the leader of a partition, and returns its id. With 0 it chooses the next node that runs.
func (c *Cluster) MoveLeader(topic string, partition int32, to int) int {
	c.t.Helper()
	return result(c, func(ctx context.Context) (int, error) { return c.nodes.MoveLeader(ctx, topic, partition, to) })
}

// MoveCoordinator is MoveLeader for the coordinator of a group.
func (c *Cluster) MoveCoordinator(group string, to int) int {
	c.t.Helper()
	return result(c, func(ctx context.Context) (int, error) {
		return c.nodes.MoveCoordinator(ctx, localcluster.OfGroup, group, to)
	})
}

// MoveTransactionCoordinator is MoveLeader for the coordinator of a transactional id.
func (c *Cluster) MoveTransactionCoordinator(id string, to int) int {
	c.t.Helper()
	return result(c, func(ctx context.Context) (int, error) {
		return c.nodes.MoveCoordinator(ctx, localcluster.OfTransaction, id, to)
	})
}

// Rebalance makes the members of a consumer group revoke their partitions, as if another member joined and left. They can commit
// while they revoke. It returns at once; [Cluster.WaitForGroup] waits for the end.
// A group of Kafka Streams or Kafka Connect would keep its tasks, so one of its members is expired instead.
func (c *Cluster) Rebalance(group string) {
	c.t.Helper()
	c.do(actionTimeout, func(ctx context.Context) error {
		_, err := c.nodes.Rebalance(ctx, group)
		return err
	})
}

// ExpireMember removes a member from a group, as the end of its session would, and returns its id. The member loses its partitions
// without a chance to commit, and joins again. An empty clientID selects any member.
func (c *Cluster) ExpireMember(group, clientID string) string {
	c.t.Helper()
	return result(c, func(ctx context.Context) (string, error) { return c.nodes.ExpireMember(ctx, group, clientID) })
}

// WaitForGroup waits until a group has this many members, and its rebalance is over.
func (c *Cluster) WaitForGroup(group string, members int) {
	c.t.Helper()
	c.do(actionTimeout, func(ctx context.Context) error { return c.nodes.WaitForGroup(ctx, group, members) })
}
