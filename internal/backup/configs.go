package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/transfer"
)

// This file backs up and restores the dynamic configs of everything but topics: brokers, groups and client metrics subscriptions.

const (
	brokerResource  = int8(metadata.BrokerResource)
	groupResource   = int8(metadata.GroupResource)
	metricsResource = int8(metadata.ClientMetricsResource)
)

// dynamicSource returns the source that DescribeConfigs reports for a config that is set on the resource itself.
func dynamicSource(kind int8, name string) kmsg.ConfigSource {
	switch {
	case kind == groupResource:
		return kmsg.ConfigSourceGroupConfig
	case kind == metricsResource:
		return kmsg.ConfigSourceClientMetricsConfig
	case name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return kmsg.ConfigSourceDynamicBrokerConfig
}

func (r Resource) String() string {
	switch {
	case r.Type == groupResource:
		return fmt.Sprintf("group %q", r.Name)
	case r.Type == metricsResource:
		return fmt.Sprintf("client metrics subscription %q", r.Name)
	case r.Name == "":
		return "all brokers"
	}
	return "broker " + r.Name
}

// describeResources returns those of the resources that have dynamic configs. It leaves out the configs that hold Quire's own state.
// Of secrets and of the configs of a single broker it returns only the names, in Omitted.
func describeResources(ctx context.Context, c *Cluster, address string, resources []Resource) (all []Resource, _ error) {
	for resources := range slices.Chunk(resources, 100) {
		req := &kmsg.DescribeConfigsRequest{}
		for _, r := range resources {
			one := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceType(r.Type), ResourceName: r.Name}
			req.Resources = append(req.Resources, one)
		}
		resp, err := client.Ask[*kmsg.DescribeConfigsResponse](ctx, c.Direct, address, req)
		if err != nil {
			return nil, err
		}
		if len(resp.Resources) != len(resources) {
			return nil, client.Transientf("%s gave the configs of %d of %d resources", address, len(resp.Resources), len(resources))
		}
		for _, result := range resp.Resources {
			r := Resource{Type: int8(result.ResourceType), Name: result.ResourceName, Configs: map[string]string{}}
			err := transfer.ResponseError(result.ErrorCode, result.ErrorMessage,
				"reading the configs of %s, which needs DescribeConfigs", r)
			if err != nil {
				return nil, err
			}
			oneBroker := r.Type == brokerResource && r.Name != ""
			for _, v := range result.Configs {
				switch {
				case v.Source != dynamicSource(r.Type, r.Name) || metadata.IsState(v.Name):
				case oneBroker || v.IsSensitive || v.Value == nil:
					r.Omitted = append(r.Omitted, v.Name)
				default:
					r.Configs[v.Name] = *v.Value
				}
			}
			if len(r.Configs)+len(r.Omitted) > 0 {
				all = append(all, r)
			}
		}
	}
	return all, nil
}

// listResources returns the resources of one type that have configs. It returns none for Kafka before 4.1, which cannot list them.
func listResources(ctx context.Context, c *Cluster, address string, kind int8) (all []Resource, _ error) {
	apis, err := c.At(address).APIs(ctx, "apiVersions")
	if err != nil || apis[kmsg.ListConfigResources] < 1 { // version 0 lists only client metrics
		return nil, transfer.RequestError(err, "listing the APIs")
	}
	req := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{kind}}
	resp, err := client.Ask[*kmsg.ListConfigResourcesResponse](ctx, c.Direct, address, req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.ConfigResources {
		all = append(all, Resource{Type: kind, Name: r.Name})
	}
	return all, transfer.ResponseError(resp.ErrorCode, nil, "listing them, which needs DescribeConfigs on the cluster")
}

// readResources sets the manifest's Resources. It leaves out, with a warning, what the client is not allowed to read.
func (c *creation) readResources(ctx context.Context, v *client.View) error {
	c.Resources = nil
	first := v.Addresses()[0]
	add := func(what, address string, resources []Resource, err error) error {
		if err == nil {
			resources, err = describeResources(ctx, c.cluster, address, resources)
		}
		if err == nil {
			c.Resources = append(c.Resources, resources...)
		} else if !client.IsTransient(err) {
			c.warn("The configs of %s are not in the backup: %v.", what, err)
			return nil
		}
		return err
	}
	groups, err := listResources(ctx, c.cluster, first, groupResource)
	if err := add("groups", first, groups, err); err != nil || len(c.CreateOptions.Topics) > 0 {
		return err
	}
	subscriptions, err := listResources(ctx, c.cluster, first, metricsResource)
	errs := []error{add("client metrics", first, subscriptions, err), add("brokers", first, []Resource{{Type: brokerResource}}, nil)}
	for _, id := range slices.Sorted(maps.Keys(v.Brokers)) {
		broker := Resource{Type: brokerResource, Name: strconv.Itoa(int(id))}
		errs = append(errs, add("single brokers", v.Brokers[id], []Resource{broker}, nil))
	}
	return errors.Join(errs...)
}

// whyNotRestored returns the reason not to restore a cluster-wide broker config, or "" if there is none.
// otherTopics says whether the target has topics besides the restored ones.
func whyNotRestored(key string, otherTopics bool) string {
	option, known := config.Lookup(config.Broker(), key)
	clusterSpecific := []string{"remote.log.storage.adopt", "unsafe.internal.topic.changes.enable", "config.providers"}
	topicDefault := slices.ContainsFunc(config.Topic(), func(o config.Option) bool { return slices.Contains(o.Broker, key) })
	switch {
	case !known || option.Mode != config.ClusterWide || metadata.IsState(key):
		return "Quire cannot set it for all brokers"
	case option.Inert():
		return "it has no effect in Quire"
	case slices.Contains(clusterSpecific, key) || strings.HasSuffix(key, ".throttled.rate"):
		return "it belongs to the source's installation or to one operation"
	case otherTopics && (topicDefault || key == "retention.disk.percent"):
		return "it would change the topics that the cluster already has"
	}
	return ""
}

// planResources chooses the configs of the backup that the target lacks. A config that the target has set keeps its value.
func (p *Plan) planResources(ctx context.Context, v *client.View) error {
	p.Resources = nil
	all := p.options.Topics == nil
	restored, groups := map[string]bool{}, map[string]bool{}
	for _, t := range p.Topics {
		restored[t.Name] = true
	}
	for _, g := range p.Groups {
		groups[g.Name] = true
	}
	otherTopics := false
	for name := range v.Topics {
		if !restored[name] && !transfer.IsInternal(name) {
			otherTopics = true
		}
	}
	for _, r := range p.Backup.Resources {
		wanted := all && !p.options.NoBrokerConfigs
		if r.Type == groupResource {
			wanted = !p.options.NoGroups && (all || groups[r.Name])
		}
		if !wanted || p.options.KeepClosed {
			continue
		}
		if len(r.Omitted) > 0 {
			p.warn("Set these configs of %s yourself, since a backup has no secrets and nothing of single brokers: %s.",
				r, units.Some(r.Omitted))
		}
		if len(r.Configs) == 0 {
			continue
		}
		have, err := describeResources(ctx, p.cluster, v.Addresses()[0], []Resource{r})
		if client.IsTransient(err) {
			return err
		}
		if err != nil {
			p.warn("The configs of %s are not restored: %v.", r, err)
			continue
		}
		if configs := p.configsToRestore(r, have, otherTopics); len(configs) > 0 {
			p.Resources = append(p.Resources, Resource{Type: r.Type, Name: r.Name, Configs: configs})
		}
	}
	return nil
}

// configsToRestore returns the configs of r that the target lacks and can take, and warns of those that it cannot take.
// have is the target's description of the same resource.
func (p *Plan) configsToRestore(r Resource, have []Resource, otherTopics bool) map[string]string {
	lacking := maps.Clone(r.Configs)
	for _, key := range slices.Sorted(maps.Keys(r.Configs)) {
		reason := ""
		if r.Type == brokerResource {
			reason = whyNotRestored(key, otherTopics)
		}
		for _, h := range have {
			if value, set := h.Configs[key]; set && value == r.Configs[key] {
				delete(lacking, key)
			} else if set {
				reason = "the cluster has the value " + value
			}
		}
		if _, lacks := lacking[key]; lacks && reason != "" {
			p.warn("The config %s=%s of %s is not restored: %s.", key, r.Configs[key], r, reason)
			delete(lacking, key)
		}
	}
	return lacking
}

// restoreResources sets the planned configs. A config that the target rejects, for example because it has other limits, is only
// listed in Refused. It must not keep the restored topics closed.
func (p *Plan) restoreResources(ctx context.Context) error {
	p.Refused = nil
	for _, r := range p.Resources {
		keys := slices.Sorted(maps.Keys(r.Configs))
		err := setConfigs(ctx, p.cluster, r, keys...) // together, since some are valid only with each other
		if err == nil {
			continue
		}
		for _, key := range keys {
			if !client.IsTransient(err) {
				err = setConfigs(ctx, p.cluster, r, key)
			}
			if client.IsTransient(err) {
				return err
			}
			if err != nil {
				p.Refused = append(p.Refused, fmt.Sprintf("The config %s=%s is not restored: %v.", key, r.Configs[key], err))
			}
		}
	}
	return nil
}

func setConfigs(ctx context.Context, c *Cluster, r Resource, keys ...string) error {
	var changes client.ConfigChanges
	for _, key := range keys {
		changes.Add(kmsg.ConfigResourceType(r.Type), r.Name, key, new(r.Configs[key]))
	}
	return transfer.RequestError(c.AnyBroker().AlterConfigs(ctx, changes), "setting the configs of %s", r)
}
