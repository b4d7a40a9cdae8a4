package plan

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/acl"
)

func topicRef(name string) declared.Ref { return declared.Ref{Kind: declared.TopicKind, Name: name} }

// A topic is one that exists.
type topic struct {
	*kmsg.MetadataResponseTopic
	name    string
	configs configs
}

func (p *planner) compareTopics(ctx context.Context) error {
	existing, missing, err := p.readTopics(ctx)
	if err != nil {
		return err
	}
	p.createTopics(missing)
	var losses []*loss
	for _, t := range existing {
		var l *loss
		switch want, named := p.want.Topics[t.name]; {
		case want.Absent && p.onlyCompares:
			p.change(Delete, topicRef(t.name))
		case want.Absent:
			l, err = p.deleteTopic(ctx, t)
		case named && p.isUnreadable(t.configs):
			p.problem(topicRef(t.name), t.configs.err)
		case !named && t.configs.err != nil:
			p.noteHiddenLoss()
		default:
			l, err = p.updateTopic(ctx, t, want, named)
		}
		if err != nil {
			return err
		}
		if l != nil {
			losses = append(losses, l)
		}
	}
	for _, name := range missing {
		if c := p.changed[topicRef(name)]; c != nil {
			if err := p.showConfigs(ctx, c, configs{kind: declared.TopicKind}, setOnly(p.want.Topics[name].Configs)); err != nil {
				return err
			}
		}
	}
	if !p.onlyCompares {
		p.countLosses(ctx, losses)
	}
	return nil
}

// readTopics reads the declared topics, and all others too if a change of the cluster's defaults can delete their records.
func (p *planner) readTopics(ctx context.Context) (existing []topic, missing []string, err error) {
	found := map[string]*kmsg.MetadataResponseTopic{}
	if !p.onlyCompares && p.settingsCanDelete(ctx) {
		visible, err := p.visibleTopics(ctx)
		if err != nil {
			return nil, nil, err
		}
		maps.Copy(found, visible)
		if seesAll, err := p.missesNoTopic(ctx); err != nil {
			return nil, nil, err
		} else if !seesAll {
			p.noteHiddenLoss()
		}
	}
	if names := sortedKeys(p.want.Topics); len(names) > 0 {
		named, err := p.topics(ctx, names)
		if err != nil {
			return nil, nil, err
		}
		maps.Copy(found, named)
	}
	var described []string
	for _, name := range sortedKeys(found) {
		t := found[name]
		want, named := p.want.Topics[name]
		if named {
			p.need(acl.Describe, acl.Topic, name)
		}
		if named && !want.Absent {
			p.need(acl.DescribeConfigs, acl.Topic, name)
		}
		switch err := client.BrokerError(t.ErrorCode, nil); {
		case client.Is(err, kerr.UnknownTopicOrPartition):
			missing = append(missing, name)
		case client.IsDenied(err) && p.want.Partial && !want.Absent: // Create on the cluster is enough
			missing = append(missing, name)
		case err != nil:
			p.problem(topicRef(name), client.Needs(err, "Describe on topic "+name))
		default:
			existing = append(existing, topic{MetadataResponseTopic: t, name: name})
			if !want.Absent {
				described = append(described, name)
			}
		}
	}
	all, err := p.configs(ctx, declared.TopicKind, described)
	for i, t := range existing {
		existing[i].configs = all[t.name]
	}
	return existing, missing, err
}

func setOnly(configs declared.Configs) declared.Configs {
	set := maps.Clone(configs)
	maps.DeleteFunc(set, func(_ string, value *string) bool { return value == nil })
	return set
}

func (p *planner) createTopics(names []string) {
	byMetricName := map[string]string{}
	for _, name := range names {
		want := p.want.Topics[name]
		if want.Absent {
			continue
		}
		metricName := strings.ReplaceAll(name, ".", "_")
		if other, collides := byMetricName[metricName]; collides {
			p.problemf(topicRef(name), "it collides with topic %s, because Kafka's metrics do not tell . from _", other)
		}
		byMetricName[metricName] = name
		c := p.change(Create, topicRef(name))
		t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
		if want.Partitions > 0 {
			t.NumPartitions = want.Partitions
			c.Values = append(c.Values, Value{Key: "partitions", New: new(fmt.Sprint(want.Partitions))})
		}
		if want.Replicas > 0 {
			t.ReplicationFactor = want.Replicas
			c.Values = append(c.Values, Value{Key: "replicas", New: new(fmt.Sprint(want.Replicas))})
		}
		for key, value := range setOnly(want.Configs) {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: value})
		}
		p.work.newTopics = append(p.work.newTopics, t)
	}
}

func (p *planner) deleteTopic(ctx context.Context, t topic) (*loss, error) {
	p.need(acl.Delete, acl.Topic, t.name)
	cluster, err := p.describeCluster(ctx)
	if err != nil {
		return nil, err
	}
	// All on the cluster also allows it. No field shows that, but for the operations that it includes.
	lacks := func(op acl.Operation) bool { return !allows(cluster.ClusterAuthorizedOperations, op) }
	if !allows(t.AuthorizedOperations, acl.Delete) && slices.ContainsFunc(manage.Supported[acl.Cluster], lacks) {
		p.problem(topicRef(t.name), denied("Delete on topic "+t.name))
	}
	brokers, err := p.brokerConfigs(ctx)
	if err != nil && !client.IsDenied(err) {
		return nil, err
	}
	if len(brokers) > 0 && isSame(brokers[0].effective("delete.topic.enable"), new("false")) {
		p.problemf(topicRef(t.name), "the cluster deletes no topic, because delete.topic.enable is false")
	}
	c := p.change(Delete, topicRef(t.name))
	c.topicID = t.TopicID
	p.work.oldTopics = append(p.work.oldTopics, t)
	return &loss{topic: t, change: c, all: true}, nil
}

func denied(permission string) error {
	return client.Needs(kerr.ClusterAuthorizationFailed, permission)
}

// updateTopic is also for a topic that is not named, and may only inherit changes.
func (p *planner) updateTopic(ctx context.Context, t topic, want declared.Topic, named bool) (*loss, error) {
	ref := topicRef(t.name)
	if err := p.compareLayout(ctx, t, want); err != nil {
		return nil, err
	}
	changes := difference(t.configs, want.Configs, named && !p.want.Partial)
	if len(changes) > 0 {
		if err := p.showConfigs(ctx, p.change(Update, ref), t.configs, changes); err != nil {
			return nil, err
		}
	}
	c := p.changed[ref]
	if c != nil {
		c.topicID = t.TopicID
	}
	if p.onlyCompares || (len(changes) == 0 && len(p.work.settings) == 0) {
		return nil, nil
	}
	r, err := p.retentionOf(ctx, t, changes)
	if err != nil {
		return nil, err
	}
	for _, key := range r.risks() {
		_, isChanged := changes[key]
		if _, listed := want.Configs[key]; isChanged && !listed { // keeps I2
			old := declared.WithUnit(key, *r.before[key])
			p.problemf(ref, "it has %s: %s, which the file omits, and records would be deleted without it; "+
				"below configs, write %[1]s: %[2]s to keep it, or %[1]s: default to remove it", key, old)
		}
	}
	if len(changes) == 0 {
		return r.loss(t, p.changed[theCluster]), p.noteSilentLoss(ctx, t, changes, p.changed[theCluster])
	}
	first, last := maps.Clone(changes), declared.Configs{}
	for _, key := range r.inherited { // keeps I3
		first[key], last[key] = r.after[key], nil
	}
	p.work.topicConfigs = append(p.work.topicConfigs, alteration{ref, first})
	if len(last) > 0 {
		p.work.topicResets = append(p.work.topicResets, alteration{ref, last})
	}
	return r.loss(t, c), p.noteSilentLoss(ctx, t, changes, c)
}

func (p *planner) compareLayout(ctx context.Context, t topic, want declared.Topic) error {
	ref, have := topicRef(t.name), int32(len(t.Partitions))
	switch {
	case want.Partitions > have:
		c := p.change(Update, ref)
		c.Values = append(c.Values, Value{Key: "partitions", Old: new(fmt.Sprint(have)), New: new(fmt.Sprint(want.Partitions))})
		c.causef("This cannot be undone. About %d%% of the keys move to another partition, and their new records lose their order "+
			"with the old ones. quire topic repartition keeps it.", movedPercent(int64(have), int64(want.Partitions)))
		p.work.partitions = append(p.work.partitions, kmsg.CreatePartitionsRequestTopic{Topic: t.name, Count: want.Partitions})
	case want.Partitions > 0 && want.Partitions < have:
		p.problemf(ref.With("partitions"), "it has %d partitions, and none can be removed: write that number, "+
			"or copy it to a smaller topic with quire topic repartition", have)
	}
	differs := func(part kmsg.MetadataResponseTopicPartition) bool { return len(part.Replicas) != int(want.Replicas) }
	if want.Replicas == 0 || p.onlyCompares || !slices.ContainsFunc(t.Partitions, differs) {
		return nil
	}
	replicas, err := p.replicas(ctx, t.MetadataResponseTopic)
	if err == nil && replicas != want.Replicas {
		now := "differs between its partitions"
		if replicas > 0 {
			now = "is " + strconv.Itoa(int(replicas))
		}
		p.problemf(ref.With("replicas"), "its replication factor %s, and a change copies data: first make it %d "+
			"with quire topic set-replication, or on Kafka with a reassignment", now, want.Replicas)
	}
	return err
}

// movedPercent is the share of hashes whose remainders differ.
func movedPercent(before, after int64) int64 {
	divisor, rest := before, after
	for rest != 0 {
		divisor, rest = rest, divisor%rest
	}
	return 100 * (after - divisor) / after
}
