package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
)

const (
	// handOverTimeout bounds the controlled shutdown of a broker in a cluster.
	handOverTimeout = 15 * time.Second
	// leaderlessMax is how long a stopping broker waits for the quorum to elect a leader. The last node to stop never gets one.
	leaderlessMax = 2 * time.Second
)

// shutDown hands the leaderships to other brokers, and lets the requests in progress end.
func (b *brokerRole) shutDown(ctx context.Context) error {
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
	if err := b.server.Shutdown(ctx); err != nil {
		b.log.Warn("closed connections with requests in progress", "error", err)
	}
	if alone { // nobody takes over, so it leads until its last request has ended
		return b.lifecycle.Shutdown(b.running)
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
	return b.lifecycle.Shutdown(ctx)
}

// stop ends the broker's heartbeats.
func (b *brokerRole) stop() {
	if b.registered() {
		b.lifecycle.Close()
	}
}

// close ends the coordinators, the connections and the replicas. The node's background tasks have ended.
func (b *brokerRole) close() {
	b.coordinators.close()
	b.net.shutDown(b.server)
	if b.replicas != nil {
		b.replicas.Close()
		b.peers.Close()
	}
}

// cleanEpoch is the broker epoch with which a stop is marked as clean, so that the controller keeps the broker's replicas in the
// ELR. It is -1 if the next start must not count on that, because it has to check for hanging transactions again.
func (b *brokerRole) cleanEpoch() int64 {
	if !b.registered() || b.coordinators.recoveryUnfinished() {
		return -1
	}
	return b.lifecycle.Epoch()
}
