package node

import (
	"context"

	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/balancer/agent"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/scrub"
)

// moveWorkersMax bounds num.replica.alter.log.dirs.threads.
const moveWorkersMax = 64

// startMaintenance starts the scrub, the moves between log directories, retention holds and the broker's part in balancing. All idle without the broker role.
func (n *Node) startMaintenance() {
	n.mover = logmove.New(logmove.Options{
		Logs: n.logs, Moved: n.replicas.DirectoriesChanged, Events: n.event,
		BytesPerSecond: func() int64 { return n.balancer.MoveRate(n.dynamic(n.image()).Logs.MoveBytesPerSecond) },
	})
	n.balancer = agent.New(agent.Options{
		NodeID: n.id, Image: n.published, Settings: n.balancerSettings, Logs: n.logs, Mover: n.mover,
		OpenDeferred: func() { n.replicas.OpenDeferred(n.running) }, Report: n.toController.ReportLoad, Log: n.log,
	})
	workers := len(n.logs.Dirs())
	if threads := n.cfg.Logs.MoveThreads; threads != nil {
		workers = *threads
	}
	for range min(max(workers, 1), moveWorkersMax) {
		n.background.Go(func() { n.mover.Work(n.running) })
	}
	n.scrubber = scrub.New(scrub.Options{
		NodeID: n.id, Replicas: n.replicas, Image: n.image, Brokers: n.toBrokers, Events: n.event, Log: n.loggers.named(loggerStorage),
		BytesPerSecond: func() int64 { return n.dynamic(n.image()).Logs.ScrubBytesPerSecond }, Interval: n.cfg.Logs.ScrubInterval,
		CleanedTo: n.logs.CleanedTo,
	})
	if n.broker != nil {
		holds := &hold.Tracker{
			Offsets: &n.holdOffsets, NodeID: n.id, RetentionCheckMs: n.cfg.Logs.RetentionCheckMs, Image: n.published,
			ConfigFor: n.logConfig, Replicas: n.replicas, Groups: n.groups, Brokers: n.toBrokers,
		}
		n.background.Go(func() { n.scrubber.RunRepairs(n.running) })
		n.background.Go(func() { holds.Run(n.running) })
		n.background.Go(func() { n.balancer.Run(n.running) })
		n.background.Go(n.stopIfDecommissioned)
	}
	n.background.Go(func() {
		if _, err := n.published.Await(n.running, n.servesWithOthers); err == nil {
			n.scrubber.Run(n.running)
		}
	})
}

func (n *Node) balancerSettings(img *metadata.Image) balancer.Settings {
	return balancer.SettingsOf(img, n.static)
}

// stopIfDecommissioned stops the node cleanly once the cluster has let it go.
func (n *Node) stopIfDecommissioned() {
	if n.balancer.AwaitDecommission(n.running) != nil {
		return
	}
	n.removeLastRecords()
	n.log.Info("this node was decommissioned and stops")
	go func() { // Close waits for the calling goroutine
		ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
		defer cancel()
		_ = n.Close(ctx) // the node's owner gets the error from its own call
	}()
}

// servesWithOthers reports whether this node is an unfenced broker, and not the only broker.
func (n *Node) servesWithOthers(img *metadata.Image) bool {
	for b := range img.Brokers() {
		if b.ID != n.id {
			return img.Broker(n.id).Active()
		}
	}
	return false
}
