package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// TopicNames lists the topics that the user may describe, in order.
func (a *Admin) TopicNames(ctx context.Context) ([]string, error) {
	meta, err := a.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range meta.Topics {
		if t.Topic != nil {
			names = append(names, *t.Topic)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Configs returns all configs of a topic or broker, in order.
func (a *Admin) Configs(
	ctx context.Context, typ kmsg.ConfigResourceType, name string,
) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: typ, ResourceName: name}}
	resp, err := Call[*kmsg.DescribeConfigsResponse](ctx, a, "describeConfigs", req)
	if err != nil {
		return nil, err
	}
	var all []kmsg.DescribeConfigsResponseResourceConfig
	for _, r := range resp.Resources {
		if err := BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
		all = append(all, r.Configs...)
	}
	slices.SortFunc(all, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// Offsets returns the first and the next offset of each partition of a topic. Those without a leader are left out.
// If logs are offline, it returns the offsets of the others, and a KAFKA_STORAGE_ERROR that names one.
func (a *Admin) Offsets(ctx context.Context, t *kmsg.MetadataResponseTopic) (starts, ends map[TopicPartition]int64, err error) {
	// The leaders of a closed topic refuse as if they did not lead, which would be retried until the timeout.
	configs, err := a.Configs(ctx, kmsg.ConfigResourceTypeBroker, "")
	if err == nil && slices.ContainsFunc(configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == metadata.RestoreKey(t.TopicID)
	}) {
		return nil, nil, fmt.Errorf("topic %s is closed until its restore is complete: run quire backup restore again, or delete the topic", *t.Topic)
	}
	var led []TopicPartition
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			led = append(led, TopicPartition{*t.Topic, p.Partition})
		}
	}
	starts, startsErr := a.ListOffsets(ctx, led, OffsetSpecs["earliest"])
	if startsErr != nil && !errors.Is(startsErr, kerr.KafkaStorageError) {
		return nil, nil, startsErr
	}
	ends, err = a.ListOffsets(ctx, led, OffsetSpecs["latest"])
	cause := cmp.Or(startsErr, err)
	if !errors.Is(cause, kerr.KafkaStorageError) {
		return starts, ends, cause
	}
	if err != nil && !IsPartial(err) {
		return nil, nil, err
	}
	for _, p := range led {
		_, hasStart := starts[p]
		_, hasEnd := ends[p]
		if !hasStart || !hasEnd {
			return starts, ends, NewError(cause, "the log of partition %d of %s is offline; quire doctor names the cause",
				p.Partition, p.Topic)
		}
	}
	return starts, ends, nil
}

// A NewTopic is a topic to create. -1 leaves a number to the cluster.
type NewTopic struct {
	Name                    string
	Partitions, Replication int64
	Assignment              [][]int32 // of brokers to partitions; nil: the cluster's choice
	Configs                 map[string]string
}

// CreateTopic asks for a topic to be created. The response has the broker's verdict.
func (a *Admin) CreateTopic(ctx context.Context, t NewTopic) (*kmsg.CreateTopicsResponse, error) {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = t.Name, int32(t.Partitions), int16(t.Replication)
	for p, brokers := range t.Assignment {
		r := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		r.Partition, r.Replicas = int32(p), brokers
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, r)
	}
	for key, value := range t.Configs {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		topic.Configs = append(topic.Configs, c)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = a.TimeoutMillis()
	req.Topics = append(req.Topics, topic)
	return Call[*kmsg.CreateTopicsResponse](ctx, a, "createTopics", req)
}

// CreatePartitions raises the partition counts of topics, and returns the first refusal.
func (a *Admin) CreatePartitions(ctx context.Context, topics []kmsg.CreatePartitionsRequestTopic) error {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis, req.Topics = a.TimeoutMillis(), topics
	resp, err := Call[*kmsg.CreatePartitionsResponse](ctx, a, "createPartitions", req)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		if err := BrokerError(topic.ErrorCode, topic.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

// ExistingPartitions returns the partitions that the topics of streams groups have. A task names others too if the topics of its
// subtopology differ in size.
func (a *Admin) ExistingPartitions(ctx context.Context, assigned []TopicPartition) (map[TopicPartition]bool, error) {
	there := map[TopicPartition]bool{}
	if len(assigned) == 0 {
		return there, nil
	}
	meta, err := a.Metadata(ctx, "describeTopics", TopicsOf(assigned))
	if err != nil {
		return nil, err
	}
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			there[TopicPartition{Topic: *t.Topic, Partition: p.Partition}] = true
		}
	}
	return there, nil
}
