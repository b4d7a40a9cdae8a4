package rest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/schemaregistry"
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

// A configPreview has the values that a topic would have, and sums up the plan.
type configPreview struct {
	Configs []configEntry `json:"configs"`
	// CanDelete means that records may go that would have been kept, now or later. Offsets is how many there are now at most.
	CanDelete bool     `json:"canDelete"`
	Offsets   int64    `json:"offsets"`
	Warnings  []string `json:"warnings,omitempty"`
}

func previewConfigs(c *call) (any, error) {
	p, err := proposeConfigs(c)
	if err != nil {
		return nil, err
	}
	return p.Details, nil
}

func proposeConfigs(c *call) (*proposal, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	changes, err := c.configChanges()
	if err != nil {
		return nil, err
	}
	v, layers, want := configPreview{Configs: []configEntry{}}, c.node.Config(c.img), declared.Configs{}
	before, after := c.img.Configs(metadata.TopicResource, t.Name), map[string]string{}
	maps.Copy(after, before)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		o, known := config.Lookup(config.Topic(), key)
		if !known {
			return nil, badRequest("there is no topic config %.100q: the Configs tab lists them", key)
		}
		want[key] = nil
		if delete(after, key); changes[key] != nil {
			if err := o.Validate(*changes[key]); err != nil {
				return nil, kafkaError(kerr.InvalidConfig.Code, new(err.Error()))
			}
			after[key], want[key] = *changes[key], new(declared.Canonical(declared.TopicKind, key, *changes[key]))
		}
		will := config.TopicValue(o, after, layers)
		v.Configs = append(v.Configs, newConfigEntry(key, &will.Text, kmsg.ConfigSource(will.Source)))
	}
	p, err := c.planTopic(declared.Topic{Configs: want})
	if err != nil {
		return nil, err
	}
	v.CanDelete, v.Offsets = p.DeletesRecords(), p.Records()
	v.Warnings = c.warningsOf(schemaregistry.NewDemands(t.Name, before, after))
	preview := p.Preview()
	for _, warning := range v.Warnings {
		preview.Sayf(plan.Loss, "%s", warning)
	}
	return &proposal{Preview: preview, Details: v}, nil
}
