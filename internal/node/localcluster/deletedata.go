package localcluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/schemaregistry"
)

// A startTopic is a topic of the options, as it was when the cluster had started.
type startTopic struct {
	name                 string
	partitions, replicas int
	configs              map[string]string
}

// topicNames returns those of Topics and of Files.
func (h *Hooks) topicNames() (names []string) {
	for _, t := range h.Topics {
		names = append(names, t.Topic)
	}
	if h.declared == nil {
		return names
	}
	for name, t := range h.declared.Topics {
		if !t.Absent {
			names = append(names, name)
		}
	}
	return names
}

// noteStartTopics is one attempt, for poll.
func (c *Cluster) noteStartTopics() error {
	img := c.Node(1).Image()
	c.startTopics = map[string]startTopic{}
	for _, name := range c.hooks.topicNames() {
		t := img.Topic(name)
		if t == nil {
			return notYet("node 1 does not know topic %s", name)
		}
		configs := img.Configs(metadata.TopicResource, t.Name)
		c.startTopics[t.Name] = startTopic{t.Name, len(t.Partitions), len(t.Partitions[0].Target()), configs}
	}
	return nil
}

// DeleteData leaves only the topics of the start, without records and with their first configs, and the groups that have members.
// It keeps those topics if it can, because a running consumer would keep its position in a new topic of the same name.
// The schemas stay too: a running serializer would go on writing the ids that it has cached. It applies the files again. keeps I5
func (c *Cluster) DeleteData(ctx context.Context) error {
	n, err := c.adminNode()
	if err != nil {
		return err
	}
	if err := c.restoreTopics(ctx, n); err != nil {
		return err
	}
	if err := c.deleteRecords(ctx); err != nil {
		return err
	}
	for _, id := range c.Running() {
		if coordinator := c.Node(id); coordinator != nil {
			if err := poll(ctx, func() error { return deleteEmptyGroups(ctx, coordinator) }); err != nil {
				return err
			}
		}
	}
	if err := c.applyFiles(ctx); err != nil {
		return err
	}
	c.log.Info("the test deleted all data")
	return nil
}

func (c *Cluster) restoreTopics(ctx context.Context, n *node.Node) error {
	if err := c.awaitMetadata(ctx); err != nil {
		return err
	}
	var others []*metadata.Topic
	for t := range n.Image().Topics() {
		hasSchemas := t.Name == schemaregistry.Topic && c.SchemaRegistryURLs() != nil
		if _, kept := c.startTopics[t.Name]; !kept && !hasSchemas && !isInternal(t.Name) {
			others = append(others, t)
		}
	}
	if err := deleteTopics(ctx, n, others...); err != nil {
		return err
	}
	for _, topic := range c.startTopics {
		if err := poll(ctx, func() error { return topic.restore(ctx, n) }); err != nil {
			return err
		}
	}
	return c.awaitMetadata(ctx)
}

// restore is one attempt, for poll. It succeeds only if it finds nothing to change, since a client may create the topic first.
func (s startTopic) restore(ctx context.Context, n *node.Node) error {
	img := n.Image()
	t := img.Topic(s.name)
	if t != nil && s.hasLayoutOf(t) {
		if maps.Equal(img.Configs(metadata.TopicResource, s.name), s.configs) {
			return nil
		}
		err := s.restoreConfigs(ctx, n)
		if err == nil {
			return notYet("topic %s does not have its first configs", s.name)
		}
		if !errors.Is(err, kerr.InvalidConfig) { // some changes cannot be undone, such as turning remote storage on
			return fmt.Errorf("restoring the configs of topic %s: %w", s.name, err)
		}
	}
	if t != nil {
		if err := deleteTopics(ctx, n, t); err != nil {
			return err
		}
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: s.name, NumPartitions: int32(s.partitions), ReplicationFactor: int16(s.replicas)}
	for key, value := range s.configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	if err := n.CreateMissingTopics(ctx, []kmsg.CreateTopicsRequestTopic{topic}); err != nil {
		return err
	}
	return notYet("a client keeps creating topic %s with other partitions", s.name)
}

func (s startTopic) hasLayoutOf(t *metadata.Topic) bool {
	differs := func(p *metadata.Partition) bool { return len(p.Target()) != s.replicas }
	return len(t.Partitions) == s.partitions && !slices.ContainsFunc(t.Partitions, differs)
}

func (s startTopic) restoreConfigs(ctx context.Context, n *node.Node) error {
	resource := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.name}
	for key, value := range s.configs {
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	resp, err := (&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}}).RequestWith(ctx, ownClient(n))
	if err != nil {
		return err
	}
	return client.BrokerError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// A cut deletes the records that a partition has at the first attempt.
type cut struct {
	topic     string
	partition int32
	end       replica.Offset // -1 before the first attempt
}

// deleteRecords empties the topics of the start. It calls the leaders directly, because DeleteRecords refuses a compacted topic.
func (c *Cluster) deleteRecords(ctx context.Context) error {
	var cuts []*cut
	for _, topic := range c.startTopics {
		for partition := range int32(topic.partitions) {
			cuts = append(cuts, &cut{topic.name, partition, -1})
		}
	}
	abortAt := time.Now().Add(settleMax) // a transaction may be about to end
	// The first pass does not wait for the followers, so that they learn of all cuts in one fetch.
	for _, awaitsFollowers := range []bool{false, true} {
		for _, each := range cuts {
			err := poll(ctx, func() error {
				p, err := c.raiseLogStart(ctx, each, abortAt)
				if err != nil || !awaitsFollowers || each.end == 0 {
					return err
				}
				return p.AwaitLogStart(ctx, each.end)
			})
			if err != nil {
				return fmt.Errorf("deleting the records of %s-%d: %w", each.topic, each.partition, err)
			}
		}
	}
	return nil
}

// raiseLogStart is one attempt, for poll. It returns the leader's replica.
func (c *Cluster) raiseLogStart(ctx context.Context, at *cut, abortAt time.Time) (*replica.Partition, error) {
	leader, err := c.leaderNode(at.topic, at.partition)
	if err != nil {
		return nil, err
	}
	p := leader.Replicas().Partition(at.topic, at.partition)
	if p == nil {
		return nil, notYet("its leader has not opened it")
	}
	bounds, err := p.Bounds()
	if err != nil {
		return nil, notYet("%v", err)
	}
	if at.end < 0 || at.end > bounds.End { // a new leader may have fewer records
		at.end = bounds.End
	}
	switch {
	case bounds.HighWatermark < at.end:
		return nil, notYet("its records are not replicated")
	case bounds.Stable < at.end:
		// Even without its records, an open transaction would hide all later ones from read_committed consumers.
		if time.Now().After(abortAt) {
			if err := c.abortTransactions(ctx, p, at.end); err != nil {
				return nil, err
			}
		}
		return nil, notYet("it has an open transaction")
	}
	if _, err := p.RaiseLogStart(at.end); err != nil {
		return nil, notYet("%v", err)
	}
	return p, nil
}

// abortTransactions fences the producers whose open transactions in a partition begin before an offset, as their successors would.
func (c *Cluster) abortTransactions(ctx context.Context, p *replica.Partition, before replica.Offset) error {
	list := kmsg.NewPtrListTransactionsRequest()
	list.StateFilters = []string{"Ongoing"}
	if log := p.Log(); log != nil {
		for _, producer := range log.Producers().All() {
			if producer.CurrentTxnStart >= 0 && producer.CurrentTxnStart < before {
				list.ProducerIDFilters = append(list.ProducerIDFilters, producer.ProducerID)
			}
		}
	}
	for _, id := range c.Running() {
		coordinator := c.Node(id)
		if coordinator == nil || len(list.ProducerIDFilters) == 0 { // no filter would mean all
			continue
		}
		listed, err := list.RequestWith(ctx, ownClient(coordinator))
		if err != nil {
			return err
		}
		for _, open := range listed.TransactionStates {
			fence := kmsg.NewPtrInitProducerIDRequest()
			fence.TransactionalID, fence.TransactionTimeoutMillis = &open.TransactionalID, 1 // the next producer sets its own
			resp, err := fence.RequestWith(ctx, ownClient(coordinator))
			if err == nil && resp.ErrorCode != kerr.ConcurrentTransactions.Code { // which says that the abort has begun
				err = kerr.ErrorForCode(resp.ErrorCode)
			}
			if err != nil {
				return fmt.Errorf("aborting the transaction of %s: %w", open.TransactionalID, err)
			}
			c.log.Info("the test aborted a transaction", "transactionalId", open.TransactionalID)
		}
	}
	return nil
}
