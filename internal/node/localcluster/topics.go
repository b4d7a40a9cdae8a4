package localcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
)

// findPartition returns the topic of a partition that exists.
func findPartition(img *metadata.Image, topic string, partition int32) (*metadata.Topic, error) {
	t := img.Topic(topic)
	switch {
	case t == nil:
		return nil, fmt.Errorf("there is no topic %q", topic)
	case partition < 0 || int(partition) >= len(t.Partitions):
		return nil, fmt.Errorf("topic %s has no partition %d", topic, partition)
	}
	return t, nil
}

// HasTopic reports whether a running node knows a topic.
func (c *Cluster) HasTopic(name string) bool {
	n, err := c.newestNode()
	return err == nil && n.Image().Topic(name) != nil
}

// CreateTopic creates a topic that does not exist, and returns when all running nodes know it.
func (c *Cluster) CreateTopic(ctx context.Context, topic kmsg.CreateTopicsRequestTopic) error {
	n, err := c.adminNode()
	if err != nil {
		return err
	}
	req := kmsg.CreateTopicsRequest{TimeoutMillis: requestTimeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	resp, err := req.RequestWith(ctx, ownClient(n))
	if err == nil {
		err = client.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("creating topic %q: %w", topic.Topic, err)
	}
	return c.awaitMetadata(ctx)
}

// Leader returns the running node that leads a partition. After a kill, it waits for the next leader.
func (c *Cluster) Leader(ctx context.Context, topic string, partition int32) (id int, _ error) {
	err := poll(ctx, func() error {
		n, err := c.leaderNode(topic, partition)
		if err == nil {
			id = int(n.ID())
		}
		return err
	})
	return id, err
}

// leaderNode is one attempt of Leader, for poll.
func (c *Cluster) leaderNode(topic string, partition int32) (*node.Node, error) {
	n, err := c.newestNode()
	if err != nil {
		return nil, err
	}
	t, err := findPartition(n.Image(), topic, partition)
	if err != nil {
		return nil, err
	}
	p, running := t.Partitions[partition], c.Running()
	runs := func(id int32) bool { return slices.Contains(running, int(id)) }
	if runs(p.Leader) {
		if leader := c.Node(int(p.Leader)); leader != nil {
			return leader, nil
		}
	}
	switch {
	case !slices.ContainsFunc(p.Replicas, runs):
		return nil, fmt.Errorf("%s-%d has no leader, because the nodes of its replicas, %v, are stopped", topic, partition, p.Replicas)
	case !c.HasMajority():
		return nil, fmt.Errorf("%s-%d has no leader: %w", topic, partition, errNoMajority)
	}
	return nil, notYet("%s-%d has no leader", topic, partition)
}

// deleteTopics deletes topics by their ids, unless they are gone.
func deleteTopics(ctx context.Context, n *node.Node, topics ...*metadata.Topic) error {
	req := kmsg.DeleteTopicsRequest{TimeoutMillis: requestTimeoutMs}
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: t.ID})
	}
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, ownClient(n))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if err := client.BrokerError(t.ErrorCode, t.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicID) {
			return fmt.Errorf("deleting the topics: %w", err)
		}
	}
	return nil
}

func isInternal(topic string) bool {
	return topic == coordinator.OffsetsTopic || topic == coordinator.TransactionsTopic || topic == coordinator.ShareStateTopic
}
