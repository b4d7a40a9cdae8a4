package controller

import (
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// runElections returns leadership to preferred replicas, and elects uncleanly where a topic has come to allow it.
func (c *Controller) runElections() {
	every := func(key string, unit time.Duration, kind string, concerned func(*metadata.Partition) bool, edit func(*partitionChange)) {
		interval := c.static(key).Duration(unit)
		for c.pause(interval) {
			if !c.active() {
				continue
			}
			var recs []kmeta.Record
			err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
				recs = c.election(d.img).changes(concerned, edit)
				return recs, nil
			})
			if err != nil {
				c.logger.Warn("a periodic leader election failed", "type", kind, "error", err)
			} else if len(recs) > 0 {
				c.logger.Info("elected leaders", "type", kind, "partitions", len(recs))
			}
		}
	}
	if c.static("auto.leader.rebalance.enable").Bool() {
		c.background.Go(func() {
			every("leader.imbalance.check.interval.seconds", time.Second, "preferred",
				func(p *metadata.Partition) bool {
					preferred := c.Image().Broker(p.Replicas[0])
					return p.Leader >= 0 && p.Leader != p.Replicas[0] && preferred != nil && c.options.Liveness.Disk(preferred) == liveness.DiskHealthy
				},
				func(ch *partitionChange) { ch.preferred, ch.policy = true, logelection.Careful })
		})
	}
	every("unclean.leader.election.interval.ms", time.Millisecond, "unclean", func(p *metadata.Partition) bool { return p.Leader < 0 }, nil)
}
