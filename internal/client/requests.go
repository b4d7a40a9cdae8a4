package client

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests is a way to send a request; its methods build requests and read their responses. name identifies the call in a timeout.
// An Admin routes and repeats each request. Once and Direct send each once, and their callers repeat a whole step with Retry.
type Requests func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error)

// A Sender is Requests, or what embeds them.
type Sender interface{ requests() Requests }

func (r Requests) requests() Requests { return r }

// Once sends each request once through a client of franz-go.
func Once(cl kmsg.Requestor) Requests {
	return func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		return cl.Request(ctx, req)
	}
}

// APIs returns the highest version of each API that a broker serves.
func (r Requests) APIs(ctx context.Context, name string) (map[kmsg.Key]int16, error) {
	resp, err := Call[*kmsg.ApiVersionsResponse](ctx, r, name, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return nil, err
	}
	apis := map[kmsg.Key]int16{}
	for _, k := range resp.ApiKeys {
		apis[kmsg.Key(k.ApiKey)] = k.MaxVersion
	}
	return apis, BrokerError(resp.ErrorCode, nil)
}

// DescribeCluster describes the cluster. With a client of controllers, its nodes are those.
func (a *Admin) DescribeCluster(ctx context.Context, endpoints int8, fenced bool) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = endpoints, fenced
	resp, err := Call[*kmsg.DescribeClusterResponse](ctx, a, "listNodes", req)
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

// ConfigChanges are configs to set. A nil value deletes the config.
type ConfigChanges struct {
	ValidateOnly bool
	resources    []kmsg.IncrementalAlterConfigsRequestResource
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
func (r Requests) AlterConfigs(ctx context.Context, c ConfigChanges) error {
	if len(c.resources) == 0 {
		return nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources, req.ValidateOnly = c.resources, c.ValidateOnly
	resp, err := Call[*kmsg.IncrementalAlterConfigsResponse](ctx, r, "incrementalAlterConfigs", req)
	if err != nil {
		return err
	}
	if len(resp.Resources) != len(c.resources) {
		return Transientf("the broker gave a result for %d of %d resources", len(resp.Resources), len(c.resources))
	}
	for _, one := range resp.Resources {
		if err := BrokerError(one.ErrorCode, one.ErrorMessage); err != nil {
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
func (a *Admin) DeleteTopics(ctx context.Context, names []string) ([]TopicError, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = a.TimeoutMillis()
	req.TopicNames = names
	for _, name := range names {
		topic := kmsg.NewDeleteTopicsRequestTopic()
		topic.Topic = &name
		req.Topics = append(req.Topics, topic)
	}
	resp, err := Call[*kmsg.DeleteTopicsResponse](ctx, a, "deleteTopics", req)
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
func (r Requests) AlterCredentials(ctx context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := Call[*kmsg.AlterUserSCRAMCredentialsResponse](ctx, r, "alterUserScramCredentials", req)
	if err != nil {
		return err
	}
	for _, one := range resp.Results {
		if err := BrokerError(one.ErrorCode, one.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}
