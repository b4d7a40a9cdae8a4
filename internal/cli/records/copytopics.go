package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/writer"
)

// markerWait is how long a copy waits for the open transactions of its source.
const markerWait = time.Second

// A copyEnd is the source or the target of a copy.
type copyEnd struct {
	name  string
	admin *client.Admin

	cluster  *transfer.Cluster
	registry *serde.Registry // nil if the cluster has none
	closers  []func()

	clusterID string
	topic     *kmsg.MetadataResponseTopic // nil while it does not exist
	configs   transfer.TopicConfigs
	// partitioner, of a source, is the one that must have placed its keys. It is nil if their places do not matter.
	partitioner *partitioner.Partitioner
}

// open takes a registry without schemas for none, unless schemas may have to be registered there.
func (e *copyEnd) open(ctx context.Context, registryURL string, getsSchemas bool) error {
	direct, closePool, err := e.admin.Direct()
	if err != nil {
		return err
	}
	registry := &targetRegistry{admin: e.admin, url: registryURL}
	e.cluster, e.closers = &transfer.Cluster{Direct: direct}, []func(){closePool, registry.close}
	if e.registry, err = registry.search(ctx, !getsSchemas); err != nil {
		return err
	}
	return e.describe(ctx)
}

func (e *copyEnd) close() {
	for _, closeOne := range e.closers {
		closeOne()
	}
}

// describe looks the topic up, which need not exist.
func (e *copyEnd) describe(ctx context.Context) error {
	return client.Retry{}.Do(ctx, func() error {
		err := e.describeOnce(ctx)
		if client.Is(err, kerr.LeaderNotAvailable, kerr.UnknownTopicOrPartition) { // a broker is behind with its metadata
			return client.Transient(err)
		}
		return err
	})
}

func (e *copyEnd) describeOnce(ctx context.Context) error {
	v, err := e.admin.View(ctx, e.name)
	if err != nil {
		return err
	}
	e.clusterID = v.ClusterID
	t := v.Topics[e.name]
	if t == nil || t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return nil
	}
	if err := client.BrokerError(t.ErrorCode, nil); err != nil {
		return client.Needs(fmt.Errorf("topic %s: %w", e.name, err), "Describe on topic "+e.name)
	}
	described, err := e.admin.Configs(ctx, kmsg.ConfigResourceTypeTopic, e.name)
	if err != nil {
		return client.Needs(err, "DescribeConfigs on topic "+e.name)
	}
	e.topic, e.configs = t, transfer.TopicConfigsOf(described)
	deadline.Renew(ctx)
	return nil
}

// hasOffsets reports whether the topic has records, also if those are aborted.
func (e *copyEnd) hasOffsets(ctx context.Context) (bool, error) {
	spans, err := spansOf(ctx, e.admin, e.topic, nil, position{}, position{kind: fromEnd}, false)
	for _, s := range spans {
		if !s.isFinished() {
			return true, err
		}
	}
	return false, err
}

// openSource finds what the selection has in the source. The caller must close the selection if it succeeds.
func (c *copier) openSource(ctx context.Context) error {
	t, err := connect.Topic(ctx, c.source.admin, c.source.name)
	if err != nil {
		return err
	}
	if err := c.source.open(ctx, *c.selection.url, false); err != nil {
		return err
	}
	c.source.topic, c.selection.takesTombstones = t, c.source.configs.Compacted()
	if c.extent, err = c.selection.locate(ctx, c.source.admin, t, c.env.Stderr); err != nil {
		return err
	}
	if err := c.endAtOpenTransactions(ctx); err != nil {
		return err
	}
	return c.selection.open(c.env, c.source.admin)
}

// endAtOpenTransactions shortens the spans to what can be read now, so that the report can say that more is to come.
func (c *copier) endAtOpenTransactions(ctx context.Context) error {
	var partitions []client.TopicPartition
	for p := range c.extent.spans {
		partitions = append(partitions, client.TopicPartition{Topic: c.source.name, Partition: p})
	}
	// A commit returns before its markers are written, so a transaction gets a moment to end.
	var stable []int64
	var err error
	client.Retry{Until: time.Now().Add(markerWait)}.Poll(ctx, func() bool {
		stable, err = c.source.admin.Bounds(ctx, partitions, client.LastStable, nil)
		c.heldBack = 0
		for i, end := range stable {
			if end < c.extent.spans[partitions[i].Partition].end {
				c.heldBack++
			}
		}
		return err == nil && c.heldBack == 0
	})
	for i, end := range stable {
		s := c.extent.spans[partitions[i].Partition]
		s.end = min(s.end, end)
	}
	return err
}

// prepareTarget checks the target, or creates it. It changes nothing unless all checks pass.
func (c *copier) prepareTarget(ctx context.Context) error {
	if err := c.openTarget(ctx); err != nil {
		return err
	}
	t := c.target.topic
	switch {
	case c.sameCluster && c.source.name == c.target.name:
		return errors.New("the source and the target are the same topic; --to names another cluster")
	case t != nil && t.IsInternal:
		return fmt.Errorf("%s is an internal topic", c.target.name)
	case t != nil && c.keepPartitions && len(t.Partitions) < len(c.source.topic.Partitions):
		return fmt.Errorf("--keep-partitions needs %d partitions in %s", len(c.source.topic.Partitions), c.target.name)
	case c.target.configs.Effective["message.timestamp.type"] == "LogAppendTime" && c.to.timestamps != string(writer.NewTimestamps):
		return fmt.Errorf("%s has message.timestamp.type=LogAppendTime, so the records would lose their timestamps. "+
			"Change that config, or add --timestamps now", c.target.name)
	}
	added, err := c.planACLs(ctx)
	if err != nil || t != nil {
		return err
	}
	if _, err := c.findFields(ctx); err != nil {
		return err
	}
	if len(added) > 0 {
		if err := c.target.admin.CreateACLs(ctx, added); err != nil {
			return client.Needs(err, "Alter on the cluster of "+c.target.name+", to give it the ACLs of "+c.source.name+", or --no-acls")
		}
		c.say("Gave %s %s of %s.", c.target.name, command.Count(int64(len(added)), "ACL"), c.source.name)
	}
	return c.createTarget(ctx)
}

func (c *copier) openTarget(ctx context.Context) error {
	url := c.targetRegistry
	if c.sameCluster = c.target.admin == c.source.admin; c.sameCluster && url == "" {
		url = *c.selection.url
	}
	if err := c.target.open(ctx, url, c.source.registry != nil); err != nil || c.source.clusterID != c.target.clusterID || c.sameCluster {
		return err
	}
	v, err := c.target.admin.View(ctx, c.source.name) // two clusters may have been given the same id
	c.sameCluster = err == nil && v.Topics[c.source.name] != nil && v.Topics[c.source.name].TopicID == c.source.topic.TopicID
	return err
}

// planACLs returns those that a new target gets. It fails if the target would have readers whom the source has not. keeps I3
func (c *copier) planACLs(ctx context.Context) (added []client.ACL, _ error) {
	if c.noACLs {
		return nil, nil
	}
	ofSource, err := c.source.rules(ctx)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	readers, original := transfer.Everyone(), transfer.ReadersOf(ofSource, c.source.name)
	if ofTarget, err := c.target.rules(ctx); err == nil {
		if c.target.topic == nil {
			added = transfer.ACLsForCopy(ofSource, ofTarget, c.source.name, c.target.name)
		}
		readers = transfer.ReadersOf(slices.Concat(ofTarget, added), c.target.name)
	} else if !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	if c.sameCluster && !readers.HasRules && !original.HasRules {
		return nil, nil
	}
	if principal := readers.Beyond(original); principal != "" {
		return nil, fmt.Errorf("nothing was copied, because %s may be able to read %s in the target, and not %s in the source. "+
			"Change the ACLs, or add --no-acls if that is meant", command.Printable(principal), c.target.name, c.source.name)
	}
	return added, nil
}

func (e *copyEnd) rules(ctx context.Context) ([]client.ACL, error) {
	rules, err := e.admin.DescribeACLs(ctx, nil)
	return rules, client.Needs(err, "Describe on the cluster, to check who can read "+e.name+", or --no-acls")
}

// copiedConfigs say what a topic keeps, accepts and makes durable. A new target gets them from the source.
var copiedConfigs = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "retention.exact", "delete.retention.ms", "min.compaction.lag.ms",
	"max.compaction.lag.ms", "max.message.bytes", "compression.type", "flush.messages", "flush.ms",
}

func (c *copier) createTarget(ctx context.Context) error {
	partitions := c.source.topic.Partitions
	t := client.NewTopic{Name: c.target.name, Partitions: int64(len(partitions)), Replication: -1}
	t.Configs = map[string]string{"message.timestamp.type": "CreateTime"}
	inherit := func(from map[string]string, keys ...string) {
		for _, key := range keys {
			if value, has := from[key]; has {
				t.Configs[key] = value
			}
		}
	}
	if c.sameCluster {
		t.Replication = int64(len(partitions[0].Replicas))
		for _, p := range partitions { // one that moves has more
			t.Replication = min(t.Replication, int64(len(p.Replicas)))
		}
		inherit(c.source.configs.Own, append(copiedConfigs, "min.insync.replicas")...)
	} else {
		inherit(c.source.configs.Defining, copiedConfigs...)
		inherit(c.source.configs.Effective, "cleanup.policy", "retention.ms", "retention.bytes") // the target may have other defaults
	}
	resp, err := c.target.admin.CreateTopic(ctx, t)
	if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode != kerr.TopicAlreadyExists.Code {
		err = client.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	}
	if err != nil {
		return client.Needs(fmt.Errorf("creating topic %s: %w", t.Name, err), "Create on topic "+t.Name)
	}
	c.say("Created topic %s with %s.", t.Name, command.Count(t.Partitions, "partition"))
	return client.Retry{}.Do(ctx, func() error {
		err := c.target.describe(ctx)
		isLeaderless := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }
		if client.MayPass(err) || (err == nil && (c.target.topic == nil || slices.ContainsFunc(c.target.topic.Partitions, isLeaderless))) {
			return client.Transientf("the brokers do not serve the new topic %s yet", t.Name)
		}
		return err
	})
}
