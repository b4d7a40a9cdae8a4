package node

import (
	"github.com/quire-log/quire/internal/cluster/balancer/agent"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
)

// moveWorkersMax bounds num.replica.alter.log.dirs.threads.
const moveWorkersMax = 64

// maintenance is the background work on a broker's replicas.
type maintenance struct {
	mover    *logmove.Mover
	balancer *agent.Agent
	scrubber *scrub.Scrubber
	strays   *stray.Sweeper
}

// startMaintenance starts the scrub, the moves between log directories, retention holds and the broker's part in balancing.
// All of them idle on a node that is no broker.
func (b *replicaSet) startMaintenance(groups *coordinator.Groups) *maintenance {
	m := &maintenance{}
	m.strays = stray.New(stray.Options{
		NodeID: b.id, Logs: b.logs, Image: b.image, ConfigFor: b.cfg.logConfig, Deletions: &b.quorum.deletions, Brokers: b.peers,
		Log: b.loggers.named(loggerStorage),
	})
	m.mover = logmove.New(logmove.Options{
		Logs: b.logs, Moved: b.replicas.DirectoriesChanged, Events: b.event,
		BytesPerSecond: func() int64 { return m.balancer.MoveRate(b.cfg.dynamic(b.image()).Logs.MoveBytesPerSecond) },
	})
	m.balancer = agent.New(agent.Options{
		NodeID: b.id, Image: b.published, Settings: b.cfg.balancerSettings, Logs: b.logs, Mover: m.mover,
		OpenDeferred: func() { b.replicas.OpenDeferred(b.running) }, Report: b.toController.ReportLoad, Log: b.log,
	})
	workers := len(b.logs.Dirs())
	if threads := b.cfg.Logs.MoveThreads; threads != nil {
		workers = *threads
	}
	for range min(max(workers, 1), moveWorkersMax) {
		b.run(m.mover.Work)
	}
	m.scrubber = scrub.New(scrub.Options{
		NodeID: b.id, Replicas: b.replicas, Image: b.image, Brokers: b.peers, Events: b.event, Log: b.loggers.named(loggerStorage),
		BytesPerSecond: func() int64 { return b.cfg.dynamic(b.image()).Logs.ScrubBytesPerSecond },
		Interval:       b.cfg.Logs.ScrubInterval, Logs: b.logs,
	})
	if b.isBroker() {
		holds := &hold.Tracker{
			Offsets: &b.cfg.holdOffsets, NodeID: b.id, RetentionCheckMs: b.cfg.Logs.RetentionCheckMs, Image: b.published,
			ConfigFor: b.cfg.logConfig, Replicas: b.replicas, Groups: groups, Brokers: b.peers,
		}
		b.run(m.scrubber.RunRepairs)
		b.run(holds.Run)
		b.run(m.balancer.Run)
	}
	b.background.Go(func() {
		if _, err := b.published.Await(b.running, b.servesWithOthers); err == nil {
			m.scrubber.Run(b.running)
		}
	})
	return m
}

// servesWithOthers reports whether this node is an unfenced broker, and not the only broker.
func (b *replicaSet) servesWithOthers(img *metadata.Image) bool {
	for other := range img.Brokers() {
		if other.ID != b.id {
			return img.Broker(b.id).Active()
		}
	}
	return false
}
