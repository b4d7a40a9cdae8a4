package rest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

type configEntry struct {
	Key      string        `json:"key"`
	Value    *string       `json:"value"`
	Meaning  string        `json:"meaning,omitempty"`
	Source   string        `json:"source"`
	Doc      *string       `json:"doc,omitempty"`
	Synonyms []configEntry `json:"synonyms,omitempty"`
}

func newConfigEntry(key string, value *string, source kmsg.ConfigSource) configEntry {
	return configEntry{Key: key, Value: value, Meaning: manage.Meaning(key, *cmp.Or(value, new(""))), Source: source.String()}
}

// configs describes a resource, and adds the defaults of Quire's own options, which brokers describe only where they are set.
func (c *call) configs(resource kmsg.ConfigResourceType, name string, table []config.Option) (any, error) {
	resp, err := (&kmsg.DescribeConfigsRequest{IncludeSynonyms: true, IncludeDocumentation: true, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: resource, ResourceName: name},
	}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	var all []configEntry
	for _, entry := range resp.Resources[0].Configs {
		v := newConfigEntry(entry.Name, entry.Value, entry.Source)
		for _, s := range entry.ConfigSynonyms {
			v.Synonyms = append(v.Synonyms, newConfigEntry(s.Name, s.Value, s.Source))
		}
		if v.Doc = entry.Documentation; !metadata.IsState(v.Key) {
			all = append(all, v)
		}
	}
	for _, o := range table {
		if o.Own && !o.Internal && !metadata.IsState(o.Key) && !slices.ContainsFunc(all, func(e configEntry) bool { return e.Key == o.Key }) {
			v := newConfigEntry(o.Key, &o.Default, kmsg.ConfigSourceDefaultConfig)
			if v.Doc = &o.Doc; o.NoDefault {
				v.Value = nil
			}
			all = append(all, v)
		}
	}
	slices.SortFunc(all, func(a, b configEntry) int { return cmp.Compare(a.Key, b.Key) })
	return map[string]any{"configs": all}, kafkaError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

func describeConfigs(c *call) (any, error) {
	return c.configs(kmsg.ConfigResourceTypeTopic, c.path("topic"), config.Topic())
}

func describeBrokerConfigs(c *call) (any, error) {
	return c.configs(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(c.node.ID)), config.Broker())
}

func withoutUnit(key, value string) (string, error) {
	plain, err := manage.WithoutUnit(key, strings.TrimSpace(value))
	if err != nil {
		return "", kafkaError(kerr.InvalidConfig.Code, new(key+": "+err.Error()))
	}
	return plain, nil
}

// configChanges reads a body of values, which may have units. nil removes an override.
func (c *call) configChanges() (values map[string]*string, _ error) {
	if err := c.decode(&values); err != nil {
		return nil, err
	}
	for key, value := range values {
		if value != nil {
			plain, err := withoutUnit(key, *value)
			if err != nil {
				return nil, err
			}
			*value = plain
		}
	}
	return values, nil
}

func alterConfigs(c *call) (any, error) {
	values, err := c.configChanges()
	if err != nil {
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
	return done{}, c.alter(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
}

// alter sends the changes of one resource.
func (c *call) alter(req *kmsg.IncrementalAlterConfigsRequest) error {
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	return kafkaError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// An expiry is what the next retention check would delete only because of a change, on the leaders.
type expiry struct {
	Partitions int   `json:"partitions"`
	Segments   int   `json:"segments"`
	Offsets    int64 `json:"offsets"`
	Bytes      int64 `json:"bytes"`
}

type configPreview struct {
	Gaps
	expiry
	Configs []configEntry `json:"configs"`
	// CanDelete means that records may go that would have been kept, now or later.
	CanDelete bool     `json:"canDelete"`
	Warnings  []string `json:"warnings,omitempty"`
}

func previewConfigs(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	changes, err := c.configChanges()
	if err != nil {
		return nil, err
	}
	v, layers := configPreview{Configs: []configEntry{}}, c.node.Config(c.img)
	before, after := c.img.Configs(metadata.TopicResource, t.Name), map[string]string{}
	maps.Copy(after, before)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		o, known := config.Lookup(config.Topic(), key)
		if !known {
			return nil, badRequest("there is no topic config %.100q: the Configs tab lists them", key)
		}
		if delete(after, key); changes[key] != nil {
			if err := o.Validate(*changes[key]); err != nil {
				return nil, kafkaError(kerr.InvalidConfig.Code, new(err.Error()))
			}
			after[key] = *changes[key]
		}
		was, will := config.TopicValue(o, before, layers), config.TopicValue(o, after, layers)
		v.Configs = append(v.Configs, newConfigEntry(key, &will.Text, kmsg.ConfigSource(will.Source)))
		v.CanDelete = v.CanDelete || manage.CanDelete(key, &manage.Setting{Value: was.Text}, &will.Text)
	}
	share := func() ([]expiry, error) {
		return c.expiries(t, c.node.LogConfig(c.img, t.Name, before), c.node.LogConfig(c.img, t.Name, after))
	}
	return gather(c, t, share, func(all []expiry, gaps Gaps) (any, error) {
		for _, l := range all {
			v.expiry = expiry{v.Partitions + l.Partitions, v.Segments + l.Segments, v.Offsets + l.Offsets, v.Bytes + l.Bytes}
		}
		v.Gaps, v.CanDelete = gaps, v.CanDelete || v.Offsets > 0
		v.Warnings = c.warningsOf(schemaregistry.NewDemands(t.Name, before, after))
		return v, nil
	})
}

func (c *call) expiries(t *metadata.Topic, before, after storage.Config) (all []expiry, _ error) {
	for _, l := range c.led(t) {
		if err := c.ctx.Err(); err != nil {
			return nil, err
		}
		if was, will := l.expiring(before), l.expiring(after); will.Offsets > was.Offsets {
			all = append(all, expiry{1, will.Segments - was.Segments, will.Offsets - was.Offsets, will.Bytes - was.Bytes})
		}
	}
	return all, nil
}

// expiring returns what the next retention check would delete under cfg.
func (l ledLog) expiring(cfg storage.Config) (sum expiry) {
	report := inspect.Retention(l.Log, remotelog.Tiers(l.Log), cfg, l.bounds.HighWatermark, -1)
	start := l.bounds.Start
	if report.Exact != nil {
		start = max(start, report.Exact.NextStart)
	}
	for _, s := range report.Segments {
		if s.DeletedBy != nil {
			sum.Segments, sum.Bytes, start = sum.Segments+1, sum.Bytes+s.Bytes, max(start, s.EndOffset)
		}
	}
	sum.Offsets = int64(start - l.bounds.Start)
	return sum
}
