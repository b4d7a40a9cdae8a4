package node

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
)

// layers are the values that apply to this node under img.
func (n *Node) layers(img *metadata.Image) config.Layers {
	return config.Layers{
		DynamicBroker:  img.Configs(metadata.BrokerResource, itoa(int(n.id))),
		DynamicDefault: img.Configs(metadata.BrokerResource, ""),
		Static:         n.static,
	}
}

// internalTopicLayers returns layers for those who create internal topics. A node that seems alone by its own settings can be
// joined by brokers, and those topics then get replicas on them.
func (n *Node) internalTopicLayers() func(*metadata.Image) config.Layers {
	var static [config.InternalReplicas + 1]map[string]string // by the number of brokers
	for brokers := range static {
		static[brokers] = maps.Clone(n.static)
		maps.Copy(static[brokers], config.InternalTopicDefaults(n.options.Properties, brokers))
	}
	return func(img *metadata.Image) config.Layers {
		l, brokers := n.layers(img), 0
		for range img.Brokers() {
			if brokers++; brokers == config.InternalReplicas {
				break
			}
		}
		l.Static = static[brokers]
		return l
	}
}

// followConfigs has what is no log's act on the broker's dynamic values. Logs follow through replicas.
func (n *Node) followConfigs(img *metadata.Image, d *metadata.Delta) {
	n.logConfigChanges(d)
	if d.ACLs && d.Before.ACLCount() == 0 {
		n.warnOfIgnoredACLs(img)
	}
	for _, c := range d.Configs {
		if c.Type == metadata.BrokerResource {
			n.limitConnections(img)
			n.followStorage(img)
			n.reloadTLS()
			return
		}
	}
}

// logConfigChanges logs each dynamic setting that a metadata change set or deleted.
func (n *Node) logConfigChanges(d *metadata.Delta) {
	for _, r := range d.Configs {
		if r.Type == metadata.TopicResource && d.After.Topic(r.Name) == nil {
			continue
		}
		before, after := d.Before.Configs(r.Type, r.Name), d.After.Configs(r.Type, r.Name)
		log := n.log.With("resource", kmsg.ConfigResourceType(r.Type).String(), "name", r.Name)
		for _, key := range slices.Sorted(maps.Keys(after)) {
			value := after[key]
			if old, had := before[key]; had && old == value || key == metadata.MovesKey {
				continue
			}
			if o, known := config.BrokerOption(key); r.Type == metadata.BrokerResource && (!known || o.Sensitive()) {
				value = "[hidden]"
			}
			log.Info("config set", "key", key, "value", value)
		}
		for _, key := range slices.Sorted(maps.Keys(before)) {
			if _, has := after[key]; !has {
				log.Info("config deleted", "key", key)
			}
		}
	}
}

// fileLayers are the values of server.properties, without dynamic overrides.
func (n *Node) fileLayers() config.Layers { return config.Layers{Static: n.static} }

// configure takes server.properties.
func (n *Node) configure(properties map[string]string) {
	n.static = config.Complete(properties)
	n.cfg = settings.Parse[settings.Static](n.fileLayers())
}

// A dynamicConfig is what follows from one state of the broker's dynamic configs.
type dynamicConfig struct {
	*settings.Dynamic
	layers   config.Layers
	log      configDraft // of a topic without overrides
	erasures *erasedkeys.Registry
}

// dynamic returns the settings under img. They are parsed again only when the dynamic configs differ from those of the last call.
func (n *Node) dynamic(img *metadata.Image) *dynamicConfig {
	l, d := n.layers(img), n.lastDynamic.Load()
	if d == nil || !maps.Equal(d.layers.DynamicBroker, l.DynamicBroker) || !maps.Equal(d.layers.DynamicDefault, l.DynamicDefault) {
		cfg := settings.Parse[settings.Dynamic](l)
		erasures, err := erasedkeys.LoadRegistry(l.DynamicDefault, cmp.Or(d, &dynamicConfig{}).erasures)
		if err != nil {
			n.log.Error("this node cannot read an erase request, and does not carry it out", "error", err)
		}
		d = &dynamicConfig{cfg, l, defaultLogConfig(cfg, l), erasures}
		n.lastDynamic.Store(d)
	}
	return d
}
