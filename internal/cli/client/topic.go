package client

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/metadata"
)

// TopicNames lists the topics that the user may describe, in order.
func (a *Admin) TopicNames() ([]string, error) {
	meta, err := a.Metadata("listTopics", nil)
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

// Topic describes a topic, with its partitions in order. It never creates one. The error for a typo suggests a name.
func (a *Admin) Topic(name string) (*kmsg.MetadataResponseTopic, error) {
	meta, err := a.Metadata("describeTopics", []string{name})
	if err != nil {
		return nil, err
	}
	if len(meta.Topics) != 1 {
		return nil, fmt.Errorf("the broker described %d topics instead of one", len(meta.Topics))
	}
	t := &meta.Topics[0]
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code || t.ErrorCode == kerr.InvalidTopicException.Code {
		names, _ := a.TopicNames() // only for a better message
		return nil, fmt.Errorf("no such topic %q%s", name, cmp.Or(command.DidYouMean(names, name), "; see quire topic list and quire topic create"))
	}
	if e := javacompat.BrokerError(t.ErrorCode, nil); e != nil {
		return nil, Needs(e, "Describe on topic "+name)
	}
	t.Topic = &name
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	return t, nil
}

// Configs returns all configs of a topic or broker, in order.
func (a *Admin) Configs(typ kmsg.ConfigResourceType, name string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: typ, ResourceName: name}}
	resp, err := Call[*kmsg.DescribeConfigsResponse](a, "describeConfigs", req)
	if err != nil {
		return nil, err
	}
	var all []kmsg.DescribeConfigsResponseResourceConfig
	for _, r := range resp.Resources {
		if e := javacompat.BrokerError(r.ErrorCode, r.ErrorMessage); e != nil {
			return nil, e
		}
		all = append(all, r.Configs...)
	}
	slices.SortFunc(all, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// Offsets returns the first and the next offset of each partition of a topic. Those without a leader are left out.
// If logs are offline, it returns the offsets of the others, and a KAFKA_STORAGE_ERROR that names one.
func (a *Admin) Offsets(t *kmsg.MetadataResponseTopic) (starts, ends map[TopicPartition]int64, err error) {
	// The leaders of a closed topic refuse as if they did not lead, which would be retried until the timeout.
	if configs, err := a.Configs(kmsg.ConfigResourceTypeBroker, ""); err == nil && slices.ContainsFunc(configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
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
	list := func(strict bool) (err error) {
		if starts, err = a.ListOffsets(led, OffsetSpecs["earliest"], strict); err == nil {
			ends, err = a.ListOffsets(led, OffsetSpecs["latest"], strict)
		}
		return err
	}
	cause := list(true)
	if !Is(cause, kerr.KafkaStorageError) {
		return starts, ends, cause
	}
	if err := list(false); err != nil {
		return nil, nil, err
	}
	for _, p := range led {
		_, hasStart := starts[p]
		if _, hasEnd := ends[p]; !hasStart || !hasEnd {
			return starts, ends, plainError{fmt.Errorf("the log of partition %d of %s is offline; quire doctor names the cause", p.Partition, p.Topic), cause}
		}
	}
	return starts, ends, nil
}
