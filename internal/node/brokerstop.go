package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/wire"
)

const (
	// handOverTimeout bounds the controlled shutdown of a broker in a cluster.
	handOverTimeout = 15 * time.Second
	// leaderlessMax is how long a stopping broker waits for the quorum to elect a leader. The last node to stop never gets one.
	leaderlessMax = 2 * time.Second
)

// shutDown hands the leaderships to other brokers, and lets the requests in progress end.
func (b *brokerRole) shutDown(ctx context.Context, server *wire.Server) error {
	alone := b.quorum.Sole()
	for other := range b.image().Brokers() {
		alone = alone && (other.ID == b.id || other.Fenced)
	}
	if !alone && ctx.Err() == nil && b.image().Broker(b.id) != nil && b.cfg.Broker.ControlledShutdown {
		if err := b.handOver(ctx); err != nil {
			b.log.Warn("stopping without a controlled shutdown; the logs are still closed cleanly", "error", err)
		}
	}
	b.coordinators.close() // clients that wait are answered, so that they look elsewhere
	if err := server.Shutdown(ctx); err != nil {
		b.log.Warn("closed connections with requests in progress", "error", err)
	}
	if alone { // nobody takes over, so it leads until its last request has ended
		return b.lifecycle.Shutdown(b.running, b.replicas.HasUncommittedAcks)
	}
	return nil
}

func (b *brokerRole) handOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	b.background.Go(func() {
		for seen := time.Now(); timing.Sleep(ctx, leaderlessMax/20); {
			if b.quorum.Status().Load().Leader >= 0 {
				seen = time.Now()
			} else if time.Since(seen) > leaderlessMax {
				cancel()
			}
		}
	})
	return b.lifecycle.Shutdown(ctx, b.replicas.HasUncommittedAcks)
}

// stopIfDecommissioned asks for a clean stop once the cluster has let the node go.
func (b *brokerRole) stopIfDecommissioned(ctx context.Context) {
	if b.balancer.AwaitDecommission(ctx) != nil {
		return
	}
	b.removeLastRecords()
	b.log.Info("this node was decommissioned and stops")
	b.stop(decommission)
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
