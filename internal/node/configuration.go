package node

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"path"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A configuration gives the node's settings: those of server.properties, and those that apply under a metadata image.
type configuration struct {
	*settings.Static

	log         *slog.Logger
	id          int32             // -1 unless the configuration comes from forNode
	properties  map[string]string // server.properties as it was given
	static      map[string]string // server.properties, with defaults
	lastDynamic atomic.Pointer[dynamicConfig]
	holdOffsets hold.Offsets // the retention rules in the configs of logs read them
}

func newConfiguration(log *slog.Logger, properties map[string]string) *configuration {
	c := &configuration{log: log, id: -1, properties: properties, static: config.Complete(properties)}
	c.Static = settings.Parse[settings.Static](c.fileLayers())
	return c
}

// forNode returns the configuration of the node with an id, which server.properties need not name.
func (c *configuration) forNode(id int32) *configuration {
	static := maps.Clone(c.static)
	static["node.id"], static["broker.id"] = itoa(int(id)), itoa(int(id))
	return &configuration{Static: c.Static, log: c.log, id: id, properties: c.properties, static: static}
}

// fileLayers are the values of server.properties, without dynamic overrides.
func (c *configuration) fileLayers() config.Layers { return config.Layers{Static: c.static} }

// layers are the values that apply to this node under img.
func (c *configuration) layers(img *metadata.Image) config.Layers {
	return config.Layers{
		DynamicBroker:  img.Configs(metadata.BrokerResource, itoa(int(c.id))),
		DynamicDefault: img.Configs(metadata.BrokerResource, ""),
		Static:         c.static,
	}
}

// newTopicLayers returns layers whose default replication factors follow the number of brokers. A node that seems alone by its own
// settings can be joined by brokers, and internal topics then get replicas on them.
func (c *configuration) newTopicLayers() func(*metadata.Image) config.Layers {
	var static [config.ReplicasMax + 1]map[string]string // by the number of brokers
	for brokers := range static {
		static[brokers] = maps.Clone(c.static)
		maps.Copy(static[brokers], config.InternalTopicDefaults(c.properties, brokers))
	}
	return func(img *metadata.Image) config.Layers {
		l := c.layers(img)
		for range img.BrokersForNewReplicas() {
			l.Brokers++
			if l.Brokers == config.ReplicasMax {
				break
			}
		}
		l.Static = static[l.Brokers]
		return l
	}
}

// A dynamicConfig is what follows from one state of the broker's dynamic configs.
type dynamicConfig struct {
	*settings.Dynamic
	layers   config.Layers
	log      configDraft // of a topic without overrides
	erasures *erasedkeys.Registry
}

// dynamic returns the settings under img. They are parsed again only when the dynamic configs differ from those of the last call.
func (c *configuration) dynamic(img *metadata.Image) *dynamicConfig {
	l, d := c.layers(img), c.lastDynamic.Load()
	if d == nil || !sameConfigs(d.layers.DynamicBroker, l.DynamicBroker) || !sameConfigs(d.layers.DynamicDefault, l.DynamicDefault) {
		cfg := settings.Parse[settings.Dynamic](l)
		erasures, err := erasedkeys.LoadRegistry(l.DynamicDefault, cmp.Or(d, &dynamicConfig{}).erasures)
		if err != nil {
			c.log.Error("this node cannot read an erase request, and does not carry it out", "error", err)
		}
		d = &dynamicConfig{cfg, l, defaultLogConfig(cfg, l), erasures}
		c.lastDynamic.Store(d)
	}
	return d
}

// sameConfigs compares no values if two images share the map, as they do until one of its values changes.
func sameConfigs(a, b map[string]string) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer() || maps.Equal(a, b)
}

func (c *configuration) eraseRequests(img *metadata.Image) *erasedkeys.Registry {
	return c.dynamic(img).erasures
}

func (c *configuration) balancerSettings(img *metadata.Image) balancer.Settings {
	return balancer.SettingsOf(img, c.static)
}

func (c *configuration) isBroker() bool { return c.fileLayers().HasRole("broker") }

func (c *configuration) isController() bool { return c.fileLayers().HasRole("controller") }

// replicatesMetadata reports whether the configuration names another node that has the metadata log.
func (c *configuration) replicatesMetadata() bool {
	s := c.fileLayers()
	return s.Clustered() && (!c.isController() || len(s.Voters()) > 1 || len(s.BootstrapServers()) > 0)
}

// otherControllers returns the addresses of the other controllers that the configuration and the metadata log name.
func (c *configuration) otherControllers(logged *metalog.Voters) []string {
	s := c.fileLayers()
	addresses := slices.Clone(s.BootstrapServers())
	for _, v := range s.Voters() {
		if v.ID != c.id {
			addresses = append(addresses, peer.Address(v.Host, v.Port))
		}
	}
	for _, v := range logged.Members {
		for _, e := range v.Endpoints {
			if v.VoterID != c.id && e.Name == s.ControllerListener() {
				addresses = append(addresses, peer.Address(e.Host, e.Port))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// directories returns log.dirs, and the directory that holds the metadata log.
func (c *configuration) directories() (dirs []string, metadataDir string, err error) {
	for _, dir := range c.fileLayers().LogDirs() {
		dirs = append(dirs, path.Clean(dir))
	}
	if len(dirs) == 0 {
		return nil, "", errors.New("at least one log directory must be defined via log.dirs or log.dir")
	}
	return dirs, path.Clean(cmp.Or(c.Metadata.Dir, dirs[0])), nil
}

func withMetadataDir(dirs []string, metadataDir string) []string {
	if slices.Contains(dirs, metadataDir) {
		return dirs
	}
	return append(slices.Clone(dirs), metadataDir)
}

// configuredNodeID is node.id, or -1 if that is not set.
func (c *configuration) configuredNodeID() int32 {
	if c.NodeID == nil {
		return -1
	}
	return *c.NodeID
}
