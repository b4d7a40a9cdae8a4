package controller

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

const (
	// recoveryInterval is how often leaderships return to brokers that were unfit or down.
	recoveryInterval = 3 * time.Second
	// postponement follows a try at which such a broker lacked records, because each try holds writes with acks=1 back.
	postponement = time.Minute
	// handoversMax bounds the preferred elections of one write, so that brokers apply it while the handover is still announced.
	handoversMax = 500
)

// runElections periodically returns leadership to preferred replicas. It also retries the partitions without a leader, because their
// topics may allow unclean elections by now.
func (c *Controller) runElections() {
	if c.static("auto.leader.rebalance.enable").Bool() {
		c.background.Go(func() {
			c.whileActive(c.static("leader.imbalance.check.interval.seconds").Duration(time.Second), func() {
				c.electPreferred(func(int32) bool { return true })
			})
		})
		c.background.Go(func() { c.whileActive(recoveryInterval, c.electReturned) })
	}
	c.whileActive(c.static("unclean.leader.election.interval.ms").Duration(time.Millisecond), func() {
		c.electSelected("unclean", func(p *metadata.Partition) bool { return p.Leader < 0 }, nil)
	})
}

// whileActive calls step at each interval at which this controller is active, until it closes.
func (c *Controller) whileActive(interval time.Duration, step func()) {
	for c.pause(interval) {
		if c.active() {
			step()
		}
	}
}

// preferredShouldLead reports whether another replica leads a partition, although its preferred replica has a healthy disk.
func (c *Controller) preferredShouldLead(p *metadata.Partition) bool {
	preferred := c.Image().Broker(p.Replicas[0])
	otherReplicaLeads := p.Leader >= 0 && p.Leader != p.Replicas[0]
	return otherReplicaLeads && preferred != nil && c.options.Liveness.Disk(preferred) == liveness.DiskHealthy
}

// electReturned does not let brokers wait for the periodic election after a verdict, or after a restart of all.
func (c *Controller) electReturned() {
	returned := append(c.options.Liveness.Recovered(), c.restart.returned(c.Image())...)
	if len(returned) > 0 && c.electPreferred(func(id int32) bool { return slices.Contains(returned, id) }) {
		c.pause(postponement)
	}
}

// electPreferred returns their leaderships to some brokers. It reports whether one of them lacked records. keeps I16
func (c *Controller) electPreferred(broker func(int32) bool) (postponed bool) {
	prefer := func(ch *partitionChange) { ch.preferred, ch.policy = true, logelection.Careful }
	due := func(p *metadata.Partition) bool { return broker(p.Replicas[0]) && c.preferredShouldLead(p) }
	img := c.Image()
	for handovers := range slices.Chunk(handoversIn(img, c.election(img).changes(due, prefer)), handoversMax) {
		end := c.awaitSuccessors(c.ctx, handovers)
		ready := map[kmeta.TopicIDPartition]metadata.Epoch{}
		for _, h := range handovers {
			ready[h.id()] = h.LeaderEpoch
			postponed = postponed || slices.Contains(c.successions.of(h.id()).behind, h.successor)
		}
		c.electSelected("preferred", due, func(ch *partitionChange) {
			if epoch, found := ready[ch.id()]; found && epoch == ch.before.LeaderEpoch {
				prefer(ch)
			}
		})
		end()
		c.awaitBrokers(c.ctx)
	}
	return postponed
}

// electSelected holds elections for the selected partitions. kind is for the log.
func (c *Controller) electSelected(kind string, selected func(*metadata.Partition) bool, edit func(*partitionChange)) {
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
