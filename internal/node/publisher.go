package node

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/quota"
)

// runPublisher applies committed metadata to replicas and coordinators, and then shows it to clients.
// It runs beside the quorum, so that opening many logs delays no heartbeat.
func (b *brokerRole) runPublisher() {
	for b.running.Err() == nil {
		changed := func(s metalog.State) bool { return s.Image != b.image() }
		if _, err := b.quorum.metadataLog.State().Await(b.running, changed); err != nil {
			return
		}
		d := b.quorum.metadataLog.TakeDelta()
		img := d.After
		b.newest.Store(img)
		b.followConfigs(img, d)
		if b.isBroker() {
			if err := b.replicas.Apply(img, d); err != nil {
				b.log.Error("cannot apply metadata to replicas", "offset", img.Offset(), "error", err)
			}
			for _, t := range d.Created {
				age := b.logs.AgeBoundsFor(b.cfg.logConfig(img, t.Name))
				b.log.Info("topic created", "topic", t.Name, "partitions", len(t.Partitions), "age", age.Says)
			}
			b.coordinators.apply(img, d)
		}
		b.published.Store(img)
	}
}

// followConfigs applies changed broker configs. The configs of logs are applied by the replicas.
func (b *brokerRole) followConfigs(img *metadata.Image, d *metadata.Delta) {
	logConfigChanges(b.log, d)
	if d.ACLs && d.Before.ACLCount() == 0 {
		b.access.warnOfIgnoredACLs(img)
	}
	for _, c := range d.Configs {
		if c.Type == metadata.BrokerResource {
			b.net.limitConnections(img, b.access.quotas)
			b.followStorage(img)
			b.net.reloadTLS()
			return
		}
	}
	if d.Quotas && !slices.Equal(quota.Hosts(d.Before), quota.Hosts(img)) {
		b.net.limitConnections(img, b.access.quotas)
	}
}

// followStorage applies the dynamic broker configs that concern all logs.
func (b *session) followStorage(img *metadata.Image) {
	cfg := b.cfg.dynamic(img)
	b.cordon(cfg)
	b.logs.PreferFreeSpace(img.Balancing())
	b.logs.SetCleaner(cleanerConfig(cfg.Dynamic))
	b.logs.SetDiskPercent(cfg.Logs.DiskPercent)
	b.logs.SetDeleteDelay(cfg.Logs.DeleteDelayMs)
}

// cordon keeps new replicas out of cordoned.log.dirs, and tells the controller.
func (b *session) cordon(cfg *dynamicConfig) {
	if err := config.CheckCordoned(cfg.layers); err != nil { // it was set through another node, or log.dirs has changed
		b.log.Warn("a cordoned directory is unknown", "error", err)
	}
	dirs := cfg.Logs.CordonedDirs
	if slices.Contains(dirs, "*") {
		dirs = cfg.layers.LogDirs()
	}
	if b.isBroker() {
		b.lifecycle.Cordon(b.logs.Cordon(dirs))
	}
}

// logConfigChanges logs each dynamic setting that a metadata change set or deleted.
func logConfigChanges(log *slog.Logger, d *metadata.Delta) {
	for _, r := range d.Configs {
		if r.Type == metadata.TopicResource && d.After.Topic(r.Name) == nil {
			continue
		}
		before, after := d.Before.Configs(r.Type, r.Name), d.After.Configs(r.Type, r.Name)
		log := log.With("resource", kmsg.ConfigResourceType(r.Type).String(), "name", r.Name)
		for _, key := range slices.Sorted(maps.Keys(after)) {
			value := after[key]
			old, had := before[key]
			unchanged := had && old == value
			if unchanged || key == metadata.MovesKey {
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
