package node

import (
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/wire"
)

func (c *configuration) servesSchemas() bool {
	return strings.TrimSpace(c.SchemaRegistry.Listener) != ""
}

// newRegistry is needed without a listener too, in case this node leads the registry's topic.
func (h *services) newRegistry() *schemaregistry.Registry {
	b := h.broker
	return schemaregistry.New(schemaregistry.Options{
		NodeID: h.id, ClusterID: h.clusterID, Enabled: h.cfg.servesSchemas(), Image: b.published, Replica: b.replicas.PartitionByID,
		Brokers: b.peers, Local: func() kmsg.Requestor { return wire.LocalClient{Server: h.server} }, CreateTopics: b.createTopics,
		ReplicationFactor: func() int16 {
			return coordinator.TopicSpec(coordinator.OffsetsTopic, h.cfg.newTopicLayers()(b.image())).ReplicationFactor
		},
		Authorizer: h.access.authorizer, Audit: h.access.audit, Log: h.log,
		Memory:     h.memory,
		BatchBytes: func() int { return int(h.cfg.logConfig(b.image(), schemaregistry.Topic).MaxMessageBytes) },
		Compacted: func() bool {
			var declared configDraft
			img := b.image()
			declared.set("cleanup.policy", img.Configs(metadata.TopicResource, schemaregistry.Topic), h.cfg.layers(img))
			return declared.Compact && !declared.Delete
		},
	})
}

func (w *ports) registryExposure() httpserver.Exposure {
	r := w.cfg.SchemaRegistry
	return w.exposureBesideKafka("schema.registry", r.Listener, config.SchemaRegistryListener, r.AllowInsecure)
}

// exposureBesideKafka is for an HTTP listener that offers no more than the Kafka listeners do.
func (w *ports) exposureBesideKafka(prefix, address, listenerName string, allowInsecure bool) httpserver.Exposure {
	host, _, _ := net.SplitHostPort(address) //nolint:errcheck // validated by its row
	servesOtherMachines := func(l *listener) bool { return !l.controller && !config.IsLoopback(l.host) }
	return httpserver.Exposure{
		Prefix:             prefix,
		Loopback:           config.IsLoopback(host),
		TLS:                w.tls[listenerName] != nil,
		AllowInsecure:      allowInsecure,
		BesideOpenListener: slices.ContainsFunc(w.listeners, servesOtherMachines),
	}
}

// checkRegistry refuses a schema.registry.listener that is less protected than the Kafka listeners.
func (w *ports) checkRegistry() error {
	if !w.cfg.servesSchemas() {
		return nil
	}
	if err := w.registryExposure().Check(w.ownLoginListeners()); err != nil {
		return &ListenerError{Key: "schema.registry.listener", Err: err}
	}
	return nil
}

// Schemas returns a client of the node's own registry, to which no ACLs apply, or nil if the console uses none or another.
func (n *Node) Schemas() *serde.Registry {
	if r := n.services.schemaRegistry(); r.IsBuiltIn() {
		return r
	}
	return nil
}
