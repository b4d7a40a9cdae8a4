package configs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// describe prints the configs of the named entities, or of all entities of the type.
func (c *configsCommand) describe(ctx context.Context) error {
	switch typ := c.types[0]; typ {
	case userEntity, clientEntity:
		if err := c.describeQuotas(ctx); err != nil {
			return err
		}
		if c.is(clientEntity) || slices.Contains(c.names, "") {
			return nil
		}
		return c.describeCredentials(ctx)
	case ipEntity:
		return c.describeQuotas(ctx)
	default:
		return c.describeResources(ctx, typ)
	}
}

// singular drops the last letter of a type: topics becomes topic, and client-metrics becomes client-metric.
func singular(typ string) string { return typ[:len(typ)-1] }

// entityResource returns the protocol's resource type for an entity, and the config source of the entity's own values. -1 means any
// source.
func entityResource(typ, name string) (kmsg.ConfigResourceType, kmsg.ConfigSource) {
	switch typ {
	case topicEntity:
		return kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig
	case loggerEntity:
		return kmsg.ConfigResourceTypeBrokerLogger, -1
	case metricsEntity:
		return kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigSourceClientMetricsConfig
	case groupEntity:
		return kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig
	}
	if name == "" {
		return kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicBrokerConfig
}

func (c *configsCommand) describeResources(ctx context.Context, typ string) error {
	all := c.set.Has("all")
	names := c.names
	if len(names) > 1 {
		names = names[:1]
	}
	if len(names) == 1 && !all {
		known, err := c.isKnown(ctx, typ, names[0])
		if err != nil {
			return err
		}
		if !known {
			fmt.Fprintf(c.env.Stdout, "The %s '%s' doesn't exist and doesn't have dynamic config.\n", singular(typ), names[0])
			return nil
		}
	}
	if len(names) == 0 {
		var err error
		if names, err = c.entities(ctx, typ); err != nil {
			return err
		}
		if typ == brokerEntity || typ == loggerEntity {
			names = append(names, "")
		}
	}
	batch := resourcesPerRequest
	if typ == brokerEntity || typ == loggerEntity { // each has its own broker, which may be down
		batch = 1
	}
	for some := range slices.Chunk(names, batch) {
		if err := c.printResources(ctx, typ, some, all); err != nil {
			return err
		}
	}
	return nil
}

// resourcesPerRequest bounds the size of a response to DescribeConfigs.
const resourcesPerRequest = 250

// printResources prints the configs of some entities, up to the first that fails.
func (c *configsCommand) printResources(ctx context.Context, typ string, names []string, all bool) error {
	kind := "Dynamic"
	if all {
		kind = "All"
	}
	described, failure := c.describeConfigs(ctx, typ, names)
	for _, name := range names {
		if name == "" {
			fmt.Fprintf(c.env.Stdout, "Default configs for %s in the cluster are:\n", typ)
		} else {
			fmt.Fprintf(c.env.Stdout, "%s configs for %s %s are:\n", kind, singular(typ), name)
		}
		if failure != nil {
			return failure
		}
		entries, err := shownConfigs(typ, described[name], all)
		if err != nil {
			return err
		}
		for _, e := range entries {
			fmt.Fprintln(c.env.Stdout, configLine(e))
		}
	}
	return nil
}

// configLine formats one config with its synonyms, in order of precedence.
func configLine(e kmsg.DescribeConfigsResponseResourceConfig) string {
	synonyms := make([]string, len(e.ConfigSynonyms))
	for i, s := range e.ConfigSynonyms {
		synonyms[i] = fmt.Sprintf("%s:%s=%s", sourceName(s.Source), s.Name, javacompat.OrNull(s.Value))
	}
	return fmt.Sprintf("  %s=%s sensitive=%t synonyms={%s}", e.Name, javacompat.OrNull(e.Value), e.IsSensitive, strings.Join(synonyms, ", "))
}

// sourceName is Java's name of a source, where kmsg leaves out the word dynamic.
func sourceName(s kmsg.ConfigSource) string {
	switch s {
	case kmsg.ConfigSourceClientMetricsConfig:
		return "DYNAMIC_CLIENT_METRICS_CONFIG"
	case kmsg.ConfigSourceGroupConfig:
		return "DYNAMIC_GROUP_CONFIG"
	}
	return s.String()
}

// isKnown reports whether an entity exists.
func (c *configsCommand) isKnown(ctx context.Context, typ, name string) (bool, error) {
	switch typ {
	case topicEntity:
		if err := checkTopicName(name); err != nil {
			return false, err
		}
	case brokerEntity, loggerEntity:
		if name == "" {
			return true, nil
		}
	}
	names, err := c.entities(ctx, typ)
	return slices.Contains(names, name), err
}

// checkTopicName refuses an invalid topic name.
func checkTopicName(name string) error {
	complaint := ""
	switch {
	case name == "":
		complaint = "the empty string is not allowed"
	case name == "." || name == "..":
		complaint = "'" + name + "' is not allowed"
	case len(name) > topicNameMax:
		complaint = fmt.Sprintf("the length of '%s' is longer than the max allowed length %d", name, topicNameMax)
	case strings.ContainsFunc(name, func(r rune) bool {
		return r != '.' && r != '_' && r != '-' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	}):
		complaint = fmt.Sprintf("'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
	default:
		return nil
	}
	return javacompat.Throw(javacompat.KafkaErrors+"InvalidTopicException", "Topic name is invalid: "+complaint)
}

const topicNameMax = 249

// entities lists all entities of a type.
func (c *configsCommand) entities(ctx context.Context, typ string) ([]string, error) {
	switch typ {
	case topicEntity:
		return c.topicNames(ctx)
	case brokerEntity, loggerEntity:
		return c.brokerIDs(ctx)
	case metricsEntity:
		names, err := listConfigResources(ctx, c.Admin, kmsg.ConfigResourceTypeClientMetrics)
		return names, executionError(err)
	}
	names, err := listConfigResources(ctx, c.Admin, kmsg.ConfigResourceTypeGroupConfig)
	if err != nil {
		return nil, executionError(err)
	}
	resp, err := client.Call[*kmsg.ListGroupsResponse](ctx, c.Admin, "listGroups", kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return nil, executionError(err)
	}
	configured := slices.Sorted(slices.Values(names))
	for _, g := range resp.Groups {
		if _, found := slices.BinarySearch(configured, g.Group); !found {
			names = append(names, g.Group)
		}
	}
	return names, nil
}

// executionError wraps an error as Java's futures do; nil stays nil.
func executionError(err error) error {
	if err == nil {
		return nil
	}
	return javacompat.ExecutionException(err)
}

func (c *configsCommand) topicNames(ctx context.Context) ([]string, error) {
	if err := c.RequireBrokers(); err != nil {
		return nil, executionError(err)
	}
	resp, err := c.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return nil, executionError(err)
	}
	names := make([]string, len(resp.Topics))
	for i, t := range resp.Topics {
		names[i] = *t.Topic
	}
	javacompat.HashMapOrder(names, javacompat.HashCode, javacompat.HashMapCapacity)
	return names, nil
}

func (c *configsCommand) brokerIDs(ctx context.Context) ([]string, error) {
	resp, err := c.DescribeCluster(ctx, client.BrokerEndpoints, false)
	if err != nil {
		return nil, executionError(err)
	}
	var ids []string
	for _, b := range resp.Brokers {
		ids = append(ids, strconv.Itoa(int(b.NodeID)))
	}
	return ids, nil
}

// listConfigResources lists the resources of a type that have dynamic configs.
func listConfigResources(ctx context.Context, a *client.Admin, typ kmsg.ConfigResourceType) ([]string, error) {
	if err := a.RequireBrokers(); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(typ)}
	resp, err := client.Call[*kmsg.ListConfigResourcesResponse](ctx, a, "listConfigResources", req)
	if err != nil {
		return nil, err
	}
	if e := javacompat.BrokerError(resp.ErrorCode, nil); e != nil {
		return nil, e
	}
	var names []string
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	return names, nil
}

// resourceConfigs returns an entity's own configs, or all that apply to it, sorted by name.
func (c *configsCommand) resourceConfigs(
	ctx context.Context, typ, name string, all bool,
) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	described, err := c.describeConfigs(ctx, typ, []string{name})
	if err != nil {
		return nil, err
	}
	return shownConfigs(typ, described[name], all)
}

// describeConfigs asks for the configs of entities in one request, and returns them by name.
func (c *configsCommand) describeConfigs(
	ctx context.Context, typ string, names []string,
) (map[string]kmsg.DescribeConfigsResponseResource, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	for _, name := range names {
		if typ == topicEntity && name != "" {
			if err := checkTopicName(name); err != nil {
				return nil, err
			}
		}
		resource, _ := entityResource(typ, name)
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: resource, ResourceName: name})
	}
	resp, err := client.Call[*kmsg.DescribeConfigsResponse](ctx, c.Admin, "describeConfigs", req)
	if err != nil {
		return nil, executionError(err)
	}
	described := make(map[string]kmsg.DescribeConfigsResponseResource, len(names))
	for _, r := range resp.Resources {
		described[r.ResourceName] = r
	}
	return described, nil
}

// shownConfigs returns all configs of an entity, or only its own, sorted.
func shownConfigs(typ string, r kmsg.DescribeConfigsResponseResource, all bool) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	if e := javacompat.BrokerError(r.ErrorCode, r.ErrorMessage); e != nil {
		return nil, executionError(e)
	}
	_, own := entityResource(typ, r.ResourceName)
	var entries []kmsg.DescribeConfigsResponseResourceConfig
	for _, e := range r.Configs {
		if all || own < 0 || e.Source == own {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return entries, nil
}
