package backup

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// A sourceTopic is a topic that is being backed up, as one round sees it.
type sourceTopic struct {
	*Topic
	id        [16]byte
	compacted bool
	effective map[string]string // if not nil, it gets all configs, defaults included
}

// hasID is false for the topics of a Kafka release without topic ids.
func (t *sourceTopic) hasID() bool { return t.id != [16]byte{} }

// readConfigs sets the configs of each topic: its own, and those of inheritedConfigs that its brokers set.
func (c *Cluster) readConfigs(ctx context.Context, topics map[string]*sourceTopic) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(topics)), itemsPerRequest) {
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
			t := topics[r.ResourceName]
			if r.ErrorCode != 0 {
				return responseError(r.ErrorCode, r.ErrorMessage,
					"reading the configs of topic %s, which needs DescribeConfigs on it", r.ResourceName)
			}
			if t == nil {
				continue
			}
			t.Configs = map[string]string{}
			for _, v := range r.Configs {
				if v.Value == nil {
					continue
				}
				if t.effective != nil {
					t.effective[v.Name] = *v.Value
				}
				inherited := v.Source != kmsg.ConfigSourceDefaultConfig && inheritedConfigs[v.Name] != nil
				if v.Source == kmsg.ConfigSourceDynamicTopicConfig || inherited {
					t.Configs[v.Name] = *v.Value
				}
				if v.Name == "cleanup.policy" {
					t.compacted = strings.Contains(*v.Value, "compact")
				}
			}
		}
	}
	return nil
}
