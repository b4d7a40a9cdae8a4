package coordinator

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
)

// leaderCheckInterval is how often a request to another broker checks that the broker still leads the partition.
const leaderCheckInterval = 100 * time.Millisecond

// leaderOf returns the leader of a partition, or -1. exists is false if the partition is not in the metadata.
func leaderOf(img *metadata.Image, topic string, partition int32) (leader int32, exists bool) {
	t := img.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return -1, false
	}
	return t.Partitions[partition].Leader, true
}

// requestLeader sends a request to the leader of a partition. It gives up when leadership moves, so that a silent broker delays a
// request for no longer than its failover takes.
func requestLeader[R kmsg.Response](
	ctx context.Context, o *Options, timeout time.Duration, leader int32, topic string, partition int32, req kmsg.Request,
) (R, error) {
	return requestUntil[R](ctx, o, timeout, leader, req, func() bool { return !leads(o.Image(), leader, topic, partition) })
}

// leads reports whether a broker is the leader of a partition.
func leads(img *metadata.Image, broker int32, topic string, partition int32) bool {
	leader, _ := leaderOf(img, topic, partition)
	return leader == broker
}

// requestUntil sends a request to a leader, and gives up when its answer has become useless.
func requestUntil[R kmsg.Response](
	ctx context.Context, o *Options, timeout time.Duration, leader int32, req kmsg.Request, useless func() bool,
) (none R, err error) {
	if leader < 0 || o.Brokers == nil {
		return none, kerr.LeaderNotAvailable
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		for timing.Sleep(ctx, leaderCheckInterval) {
			if useless() {
				cancel()
			}
		}
	})
	resp, err := o.Brokers.Request(ctx, leader, req)
	if err != nil {
		return none, fmt.Errorf("broker %d: %w", leader, err)
	}
	return resp.(R), nil
}

// backoff is the pause before a retry: it doubles from 10 ms to half a second.
func backoff(attempt int) time.Duration {
	return min(10*time.Millisecond<<min(attempt, 6), 500*time.Millisecond)
}

// request is requestLeader for the transaction coordinator.
func request[R kmsg.Response](
	ctx context.Context, t *Transactions, leader int32, topic string, partition int32, req kmsg.Request,
) (R, error) {
	return requestLeader[R](ctx, &t.options, t.requestTimeout, leader, topic, partition, req)
}
