package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/cluster/balancer/agent"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
)

// moveWorkersMax bounds num.replica.alter.log.dirs.threads.
const moveWorkersMax = 64

// startMaintenance starts the scrub, the moves between log directories, retention holds and the broker's part in balancing.
// All of them idle on a node that is no broker.
func (b *brokerRole) startMaintenance() {
	b.strays = stray.New(stray.Options{
		NodeID: b.id, Logs: b.logs, Image: b.image, ConfigFor: b.cfg.logConfig, Deletions: &b.quorum.deletions, Brokers: b.peers,
		Log: b.loggers.named(loggerStorage),
	})
	b.mover = logmove.New(logmove.Options{
		Logs: b.logs, Moved: b.replicas.DirectoriesChanged, Events: b.event,
		BytesPerSecond: func() int64 { return b.balancer.MoveRate(b.cfg.dynamic(b.image()).Logs.MoveBytesPerSecond) },
	})
	b.balancer = agent.New(agent.Options{
		NodeID: b.id, Image: b.published, Settings: b.cfg.balancerSettings, Logs: b.logs, Mover: b.mover,
		OpenDeferred: func() { b.replicas.OpenDeferred(b.running) }, Report: b.quorum.toController.ReportLoad, Log: b.log,
	})
	workers := len(b.logs.Dirs())
	if threads := b.cfg.Logs.MoveThreads; threads != nil {
		workers = *threads
	}
	for range min(max(workers, 1), moveWorkersMax) {
		b.run(b.mover.Work)
	}
	b.scrubber = scrub.New(scrub.Options{
		NodeID: b.id, Replicas: b.replicas, Image: b.image, Brokers: b.peers, Events: b.event, Log: b.loggers.named(loggerStorage),
		BytesPerSecond: func() int64 { return b.cfg.dynamic(b.image()).Logs.ScrubBytesPerSecond },
		Interval:       b.cfg.Logs.ScrubInterval, Logs: b.logs,
	})
	if b.registered() {
		holds := &hold.Tracker{
			Offsets: &b.cfg.holdOffsets, NodeID: b.id, RetentionCheckMs: b.cfg.Logs.RetentionCheckMs, Image: b.published,
			ConfigFor: b.cfg.logConfig, Replicas: b.replicas, Groups: b.coordinators.groups, Brokers: b.peers,
		}
		b.run(b.scrubber.RunRepairs)
		b.run(holds.Run)
		b.run(b.balancer.Run)
	}
	b.background.Go(func() {
		if _, err := b.published.Await(b.running, b.servesWithOthers); err == nil {
			b.scrubber.Run(b.running)
		}
	})
}

// servesWithOthers reports whether this node is an unfenced broker, and not the only broker.
func (b *brokerRole) servesWithOthers(img *metadata.Image) bool {
	for other := range img.Brokers() {
		if other.ID != b.id {
			return img.Broker(b.id).Active()
		}
	}
	return false
}

// lastSweepMax bounds how long a decommissioned broker compares its stray directories with their partitions.
const lastSweepMax = time.Minute

// removeLastRecords runs on a decommissioned broker, which will not start again. It names what has to stay.
func (b *brokerRole) removeLastRecords() {
	ctx, cancel := context.WithTimeout(b.running, lastSweepMax)
	defer cancel()
	b.strays.Sweep(ctx)
	left, err := b.strays.List()
	if err != nil {
		b.log.Warn("this decommissioned node may still have records: wipe its log directories", "error", err)
	}
	for _, d := range left {
		b.log.Warn("this decommissioned node still has records: delete the directory if they are not needed",
			"directory", d.Path, "bytes", d.Bytes, "cause", d.Reason)
	}
}
