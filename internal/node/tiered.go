package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// openRemoteStore returns nil if tiered storage is off. It refuses tiered topics that this broker would serve with records missing.
func (b *replicaSet) openRemoteStore(img *metadata.Image) (objectstore.Store, error) {
	enabled, address := b.cfg.Remote.Enabled, b.cfg.Remote.URL
	if topics := img.TieredTopics(); len(topics) > 0 && (!enabled || address == "") {
		return nil, fmt.Errorf("these topics have remote.storage.enable=true: %s. "+
			"They need remote.log.storage.system.enable=true and remote.log.storage.url; "+
			"Quire cannot read segments that a Kafka plug-in wrote", strings.Join(topics, ", "))
	}
	if open := b.hooks.OpenRemoteStore; open != nil && enabled {
		return open(address)
	}
	return OpenRemoteStore(b.cfg.layers(img))
}

// ErrNoRemoteURL refuses tiered storage that is configured only for a Kafka plug-in.
var ErrNoRemoteURL = errors.New("remote.log.storage.system.enable=true needs remote.log.storage.url (s3://BUCKET/PREFIX or file://DIRECTORY), " +
	"because Quire loads no storage plug-in. If no topic is tiered, set remote.log.storage.system.enable=false")

// OpenRemoteStore checks a broker's remote.log.storage.url without contacting the store. It returns nil if the node needs none.
func OpenRemoteStore(l config.Layers) (objectstore.Store, error) {
	cfg := settings.Parse[settings.Static](l)
	if !cfg.Remote.Enabled || slices.Equal(cfg.Roles, []string{"controller"}) {
		return nil, nil
	}
	if cfg.Remote.URL == "" {
		return nil, ErrNoRemoteURL
	}
	store, err := objectstore.Open(cfg.Remote.URL, vfs.OS())
	if err != nil {
		return nil, fmt.Errorf("remote.log.storage.url: %w", err)
	}
	return store, nil
}

// newTiered needs the replica manager, and must precede its first fetch.
func (b *replicaSet) newTiered(store objectstore.Store) *tiered.Manager {
	return tiered.NewManager(b.running, tiered.Options{
		NodeID: b.id, ClusterID: b.clusterID, Store: store, Image: b.published, Config: b.cfg.newTopicLayers(),
		Replicas: b.replicas, Brokers: b.peers, CreateTopics: b.createTopics, Log: b.loggers.named(loggerStorage),
		CatchUp: b.catchUp,
	})
}

func (b *replicaSet) startTiered() error {
	if b.tiered == nil {
		return nil
	}
	if err := tiered.CheckReadable(b.replicas); err != nil {
		return err
	}
	b.background.Go(b.tiered.Run)
	return nil
}

func (b *replicaSet) remoteStart(
	ctx context.Context, p *replica.Partition, localStart func() (storage.Offset, error),
	leaderHas func(storage.Epoch, storage.Offset) (bool, error),
) (storage.RemoteStart, error) {
	if b.tiered == nil {
		return storage.RemoteStart{}, errors.New("the leader has moved records to remote storage, " +
			"but remote.log.storage.system.enable is false on this broker")
	}
	return b.tiered.FollowerStart(ctx, p, localStart, leaderHas)
}
