package rest

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/sorting"
)

func createTopic(c *call) (any, error) {
	body := struct {
		Name              string
		Partitions        int32
		ReplicationFactor int16
		Configs           map[string]string
	}{Partitions: -1, ReplicationFactor: -1}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	t := kmsg.CreateTopicsRequestTopic{Topic: body.Name, NumPartitions: body.Partitions, ReplicationFactor: body.ReplicationFactor}
	for key, value := range body.Configs {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func deleteTopic(c *call) (any, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: new(c.path("topic"))}}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func addPartitions(c *call) (any, error) {
	var body struct{ Count int32 }
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.path("topic"), Count: body.Count}}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

type topicConfig struct {
	Key      string        `json:"key"`
	Value    *string       `json:"value"`
	Source   string        `json:"source"`
	Doc      *string       `json:"doc,omitempty"`
	Synonyms []topicConfig `json:"synonyms,omitempty"`
}

func describeConfigs(c *call) (any, error) {
	resp, err := (&kmsg.DescribeConfigsRequest{IncludeSynonyms: true, IncludeDocumentation: true, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.path("topic")},
	}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	var all []topicConfig
	for _, entry := range resp.Resources[0].Configs {
		v := topicConfig{Key: entry.Name, Value: entry.Value, Source: entry.Source.String(), Doc: entry.Documentation}
		for _, s := range entry.ConfigSynonyms {
			v.Synonyms = append(v.Synonyms, topicConfig{Key: s.Name, Value: s.Value, Source: s.Source.String()})
		}
		all = append(all, v)
	}
	sorting.SortFunc(all, func(a, b topicConfig) int { return cmp.Compare(a.Key, b.Key) })
	return map[string]any{"configs": all}, kafkaError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

func alterConfigs(c *call) (any, error) {
	var values map[string]*string
	if err := c.decode(&values); err != nil {
		return nil, err
	}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.path("topic")}
	for key, value := range values {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value, Op: kmsg.IncrementalAlterConfigOpSet}
		if value == nil {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, change)
	}
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}
