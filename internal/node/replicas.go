package node

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered"
)

// A replicaSet is the partitions of a broker, with their logs loaded. That of a node that is only a controller is empty.
type replicaSet struct {
	*session
	losses     *lossReports
	replicas   *replica.Manager
	tiered     *tiered.Manager // nil unless tiered storage is on
	clockAhead atomic.Bool     // see retentionTime
}

// loadReplicas opens the logs of the partitions that the session's image gives this broker, and publishes that image.
func loadReplicas(ctx context.Context, s *session) (*replicaSet, error) {
	img := s.newest.Load()
	b, err := newReplicaSet(s, img)
	if err != nil {
		return nil, err
	}
	if err := b.load(ctx, img); err != nil {
		return nil, err
	}
	b.published.Store(img)
	return b, nil
}

func newReplicaSet(s *session, img *metadata.Image) (*replicaSet, error) {
	losses, err := s.openLosses(s.newest.Load, s.toController)
	if err != nil {
		return nil, err
	}
	s.run(losses.Run)
	b := &replicaSet{session: s, losses: losses}
	b.replicas = replica.NewManager(b.replicaOptions())
	b.onClose(b.replicas.Close)
	if !b.isBroker() {
		return b, nil
	}
	b.quorum.sensor.WatchReplication(b.replicas.Replication)
	remote, err := b.openRemoteStore(img)
	if err != nil {
		return nil, err
	}
	if remote != nil {
		b.tiered = b.newTiered(remote)
	}
	return b, nil
}

func (b *replicaSet) replicaOptions() replica.Options {
	if !b.isBroker() {
		return replica.Options{NodeID: b.id, Logs: b.logs}
	}
	return replica.Options{
		NodeID: b.id, Logs: b.logs, ConfigFor: b.cfg.logConfig, MinISR: b.cfg.minISR, Log: b.loggers.named(loggerReplica),
		FollowDurability: []string{coordinator.OffsetsTopic, coordinator.TransactionsTopic, coordinator.ShareStateTopic},
		Controller:       b.toController, Brokers: b.peers, BrokerEpoch: b.lifecycle.Epoch, Isolated: b.mayBeReplaced,
		ReportLogs: b.toController.ReportLogs, ReportLoss: b.losses.Report, Events: b.event,
		Outdated: b.outdated, HandingOver: b.quorum.sensor.HandingOver, RefusedTimestamp: b.quorum.clocks.NoteRefused,
		KeepsLag:       b.cfg.keepsLag(),
		ImageOfLastRun: b.quorum.metadataLog.ImageAtOpen(),
		RemoteStart:    b.remoteStart, Rules: b.rules, ProposeLimits: b.proposeLimits, Committed: b.quorum.metadataLog.Image,
		ChecksStarts: func() bool { return b.cfg.dynamic(b.newest.Load()).Logs.DiskPercent <= 0 },
		BalancerRate: func(img *metadata.Image) int64 { return b.cfg.balancerSettings(img).Throttle },
		LagMax:       b.cfg.Replica.LagMax, OpenThreads: b.cfg.Logs.RecoveryThreads, Deleted: b.quorum.deletions.Disposable,
		Fetch: replica.FetchOptions{
			Fetchers: func(img *metadata.Image) int { return b.cfg.dynamic(img).ReplicaFetchers },
			MaxWait:  b.cfg.Replica.FetchWaitMax, Backoff: b.cfg.Replica.FetchBackoff, Timeout: b.cfg.Replica.SocketTimeout,
			MinBytes: b.cfg.Replica.FetchBytesMin, PartitionMaxBytes: b.cfg.Replica.FetchBytesMax,
			ResponseMaxBytes: b.cfg.Replica.ResponseBytesMax, ServesConsumers: b.cfg.Replica.Selector != "",
			ReceiveBufferBytes: socketBuffer(b.cfg.Replica.ReceiveBuffer, receiveBuffer, b.log), Memory: b.memory,
		},
	}
}

func (b *replicaSet) load(ctx context.Context, img *metadata.Image) error {
	if !b.isBroker() {
		owner := b.logOwner()
		owner.BackOnline, owner.ReportLow = nil, nil // they need a registration
		if b.logs.HasPartitions() {                  // left from its time as a broker; retention must not touch them
			b.logs.SetOwner(owner)
			return nil
		}
		return b.logs.LoadLogs(ctx, owner, nil) // so that a stop counts as clean
	}
	b.deferLogs(img)
	err := b.logs.LoadLogs(ctx, b.logOwner(), func(tp storage.TopicPartition, id kmeta.UUID) bool {
		return hosts(b.id, b.newest.Load(), tp, id)
	})
	if err != nil {
		return err
	}
	b.followStorage(img)
	b.replicas.Load(img)
	return b.startTiered()
}

// deferLogsAbove is the number of partitions that a start opens in about a tenth of a second.
const deferLogsAbove = 1000

// deferLogs lets a cluster's only broker serve before it has opened its logs.
// No election depends on what they hold. See docs/decisions/0052.
func (b *replicaSet) deferLogs(img *metadata.Image) {
	onlyBroker := len(slices.Collect(img.Brokers())) <= 1
	worthwhile := img.PartitionCount() > deferLogsAbove || b.hooks.KeepLogsDeferred
	if !onlyBroker || !worthwhile {
		return
	}
	self := img.Broker(b.id)
	b.logs.Defer(func(tp storage.TopicPartition) (kmeta.UUID, bool) {
		t := img.Topic(tp.Topic)
		if t == nil || !hosts(b.id, img, tp, t.ID) {
			return kmeta.UUID{}, false
		}
		p := t.Partitions[tp.Partition]
		dir := p.Directory(b.id) // any other has to be reported before the broker is unfenced
		return t.ID, len(p.Replicas) == 1 && !dir.IsReserved() && self.HasOnline(dir)
	}, b.replicas.OpenDeferred)
}

// mayBeReplaced reports whether other brokers may have taken over without this broker's knowledge.
// A stalled disk can keep it from applying the metadata that says so. A slow one only delays that.
func (b *session) mayBeReplaced() bool {
	return b.lifecycle.Isolated() || b.logs.DataSpeed() == vfs.Stalled
}

// hosts reports whether img gives a broker a replica of the partition.
func hosts(broker int32, img *metadata.Image, tp storage.TopicPartition, id kmeta.UUID) bool {
	t := img.Topic(tp.Topic)
	return t != nil && t.ID == id && tp.Partition >= 0 && int(tp.Partition) < len(t.Partitions) &&
		slices.Contains(t.Partitions[tp.Partition].Replicas, broker)
}
