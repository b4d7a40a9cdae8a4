package transfer

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// TopicConfigs are the configs of one topic.
type TopicConfigs struct {
	Own       map[string]string // set on the topic
	Defining  map[string]string // its own, and those of inheritedConfigs that its brokers set
	Effective map[string]string // all, with the defaults
}

// Compacted reports whether the log cleaner removes records from the topic.
func (c TopicConfigs) Compacted() bool {
	return strings.Contains(c.Effective["cleanup.policy"], "compact")
}

// ReadConfigs calls each with the configs of the named topics. A topic that fails does not keep the others from being read.
func (c *Cluster) ReadConfigs(ctx context.Context, names []string, each func(string, TopicConfigs)) (failure error) {
	for names := range slices.Chunk(names, ItemsPerRequest) {
		req := &kmsg.DescribeConfigsRequest{}
		for _, name := range names {
			resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
			req.Resources = append(req.Resources, resource)
		}
		resp, err := client.AskAny[*kmsg.DescribeConfigsResponse](ctx, c.Direct, req)
		if err != nil {
			return err
		}
		if len(resp.Resources) != len(names) {
			return client.Transientf("a broker gave the configs of %d of %d topics", len(resp.Resources), len(names))
		}
		for _, r := range resp.Resources {
			what := "reading the configs of topic " + r.ResourceName
			if r.ErrorCode == kerr.TopicAuthorizationFailed.Code {
				what += ", which needs DescribeConfigs on it"
			}
			failure = Worse(failure, ResponseError(r.ErrorCode, r.ErrorMessage, "%s", what))
			if r.ErrorCode == 0 && slices.Contains(names, r.ResourceName) {
				each(r.ResourceName, TopicConfigsOf(r.Configs))
			}
		}
	}
	return failure
}

// TopicConfigsOf sorts the configs that a broker has described.
func TopicConfigsOf(described []kmsg.DescribeConfigsResponseResourceConfig) TopicConfigs {
	c := TopicConfigs{map[string]string{}, map[string]string{}, make(map[string]string, len(described))}
	for _, v := range described {
		if v.Value == nil {
			continue
		}
		c.Effective[v.Name] = *v.Value
		own := v.Source == kmsg.ConfigSourceDynamicTopicConfig
		if own {
			c.Own[v.Name] = *v.Value
		}
		if own || (v.Source != kmsg.ConfigSourceDefaultConfig && inheritedConfigs[v.Name] != nil) {
			c.Defining[v.Name] = *v.Value
		}
	}
	return c
}

// NewTopic returns a topic of a CreateTopics request.
func NewTopic(name string, partitions, replicas int, configs map[string]string) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(partitions), ReplicationFactor: int16(replicas)}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(configs[key])})
	}
	return topic
}

// ForEachCreateRequest calls yield with requests that create the topics.
// Each request stays within the controller's limit of partitions, and within the brokers' limit of a request's size.
func (l RequestLimit) ForEachCreateRequest(topics []kmsg.CreateTopicsRequestTopic, yield func(*kmsg.CreateTopicsRequest) error) error {
	const recordsPerRequest = 2000
	for len(topics) > 0 {
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: 20000}
		records := 0
		freeBytes := l.bytes - requestOverhead
		for ; len(topics) > 0; topics = topics[1:] {
			records += int(topics[0].NumPartitions) + len(topics[0].Configs)
			freeBytes -= len((&kmsg.CreateTopicsRequest{Topics: topics[:1]}).AppendTo(nil))
			full := records > recordsPerRequest || freeBytes < 0
			if full && len(req.Topics) > 0 {
				break
			}
			req.Topics = append(req.Topics, topics[0])
		}
		if err := yield(req); err != nil {
			return err
		}
	}
	return nil
}
