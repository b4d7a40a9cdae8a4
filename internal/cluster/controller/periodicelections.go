package controller

import (
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// runElections periodically returns leadership to preferred replicas. It also retries the partitions without a leader, because their
// topics may allow unclean elections by now.
func (c *Controller) runElections() {
	if c.static("auto.leader.rebalance.enable").Bool() {
		c.background.Go(func() {
			interval := c.static("leader.imbalance.check.interval.seconds").Duration(time.Second)
			preferFirstReplica := func(ch *partitionChange) { ch.preferred, ch.policy = true, logelection.Careful }
			c.electEvery(interval, "preferred", c.preferredShouldLead, preferFirstReplica)
		})
	}
	interval := c.static("unclean.leader.election.interval.ms").Duration(time.Millisecond)
	c.electEvery(interval, "unclean", func(p *metadata.Partition) bool { return p.Leader < 0 }, nil)
}

// preferredShouldLead reports whether another replica leads a partition, although its preferred replica has a healthy disk.
func (c *Controller) preferredShouldLead(p *metadata.Partition) bool {
	preferred := c.Image().Broker(p.Replicas[0])
	otherReplicaLeads := p.Leader >= 0 && p.Leader != p.Replicas[0]
	return otherReplicaLeads && preferred != nil && c.options.Liveness.Disk(preferred) == liveness.DiskHealthy
}

// electEvery holds elections for the selected partitions at each interval, until the controller closes. kind is for the log.
func (c *Controller) electEvery(interval time.Duration, kind string, selected func(*metadata.Partition) bool, edit func(*partitionChange)) {
	for c.pause(interval) {
		if !c.active() {
			continue
		}
		var recs []kmeta.Record
		err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
			recs = c.election(d.img).changes(selected, edit)
			return recs, nil
		})
		if err != nil {
			c.logger.Warn("a periodic leader election failed", "type", kind, "error", err)
		} else if len(recs) > 0 {
			c.logger.Info("elected leaders", "type", kind, "partitions", len(recs))
		}
	}
}
