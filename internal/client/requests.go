package client

import (
	"cmp"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeCluster describes the cluster. With a client of controllers, its nodes are those.
func (a *Admin) DescribeCluster(endpoints int8, fenced bool) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = endpoints, fenced
	resp, err := Call[*kmsg.DescribeClusterResponse](a, "listNodes", req)
	if err != nil {
		return nil, err
	}
	if err := BrokerError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	return resp, nil
}

// ByTopic yields each topic with its partition numbers, both in the order of their first appearance.
func ByTopic(partitions []TopicPartition) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		var topics []string
		numbers := map[string][]int32{}
		for _, p := range partitions {
			if numbers[p.Topic] == nil {
				topics = append(topics, p.Topic)
			}
			numbers[p.Topic] = append(numbers[p.Topic], p.Partition)
		}
		for _, topic := range topics {
			if !yield(topic, numbers[topic]) {
				return
			}
		}
	}
}

// ListOffsets returns the offsets of partitions at a timestamp. If only some fail, it returns the others and a *PartialError.
func (a *Admin) ListOffsets(partitions []TopicPartition, timestamp int64) (map[TopicPartition]int64, error) {
	found := make(map[TopicPartition]int64, len(partitions))
	if len(partitions) == 0 {
		return found, nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	for topic, numbers := range ByTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, number := range numbers {
			part := kmsg.NewListOffsetsRequestTopicPartition()
			part.Partition, part.Timestamp = number, timestamp
			t.Partitions = append(t.Partitions, part)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := Call[*kmsg.ListOffsetsResponse](a, "listOffsets", req)
	if err != nil {
		return nil, err
	}
	var partial PartialError
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			partition := TopicPartition{t.Topic, p.Partition}
			if err := BrokerError(p.ErrorCode, nil); err != nil {
				partial.Missing = append(partial.Missing, partition)
				partial.First = cmp.Or(partial.First, err)
				continue
			}
			found[partition] = p.Offset
		}
	}
	if partial.First != nil {
		return found, &partial
	}
	return found, nil
}

// OffsetSpecs are the words for ListOffsets' timestamps below zero.
var OffsetSpecs = map[string]int64{"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6}

// ConfigChanges are values to set, or, where nil, to take away.
type ConfigChanges struct {
	resources []kmsg.IncrementalAlterConfigsRequestResource
}

func (c *ConfigChanges) Add(typ kmsg.ConfigResourceType, name, key string, value *string) {
	i := slices.IndexFunc(c.resources, func(r kmsg.IncrementalAlterConfigsRequestResource) bool {
		return r.ResourceType == typ && r.ResourceName == name
	})
	if i < 0 {
		i = len(c.resources)
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = typ, name
		c.resources = append(c.resources, r)
	}
	config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name, config.Value, config.Op = key, value, kmsg.IncrementalAlterConfigOpSet
	if value == nil {
		config.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	c.resources[i].Configs = append(c.resources[i].Configs, config)
}

// AlterConfigs makes changes, and returns the first refusal.
func (a *Admin) AlterConfigs(c ConfigChanges) error {
	if len(c.resources) == 0 {
		return nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = c.resources
	resp, err := Call[*kmsg.IncrementalAlterConfigsResponse](a, "incrementalAlterConfigs", req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

const (
	ScramIterationsMin = 4096
	ScramIterationsMax = 16384
)

// A TopicError is a topic that was not deleted.
type TopicError struct {
	Topic string
	Err   error
}

// DeleteTopics deletes topics, and returns those that are still there.
func (a *Admin) DeleteTopics(names []string) ([]TopicError, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = a.TimeoutMillis()
	req.TopicNames = names
	for _, name := range names {
		topic := kmsg.NewDeleteTopicsRequestTopic()
		topic.Topic = &name
		req.Topics = append(req.Topics, topic)
	}
	resp, err := Call[*kmsg.DeleteTopicsResponse](a, "deleteTopics", req)
	if err != nil {
		return nil, err
	}
	var failed []TopicError
	for _, topic := range resp.Topics {
		if err := BrokerError(topic.ErrorCode, topic.ErrorMessage); err != nil {
			failed = append(failed, TopicError{*cmp.Or(topic.Topic, new("null")), err})
		}
	}
	return failed, nil
}

// AlterCredentials changes SCRAM credentials, and returns the first refusal.
func (a *Admin) AlterCredentials(req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := Call[*kmsg.AlterUserSCRAMCredentialsResponse](a, "alterUserScramCredentials", req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		if err := BrokerError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}
