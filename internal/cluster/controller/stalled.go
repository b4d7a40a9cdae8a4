package controller

import (
	"slices"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// relieveStalled moves leadership from brokers with a stalled disk to in-sync replicas with a healthy disk. It does not fence those
// brokers. So a partition without such a replica stays available, and nothing moves when all disks are slow.
func (c *Controller) relieveStalled() {
	if !c.active() || len(c.stalledLeaderChanges(c.Image())) == 0 {
		return
	}
	var recs []kmeta.Record
	err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
		recs = c.stalledLeaderChanges(d.img)
		return recs, nil
	})
	if err != nil {
		c.logger.Warn("cannot move leadership away from a broker with a stalled disk", "error", err)
	} else if len(recs) > 0 {
		c.logger.Warn("moved leadership away from a broker with a stalled disk", "partitions", len(recs))
	}
}

// stalledLeaderChanges returns the records that move leadership away from the brokers with a stalled disk.
func (c *Controller) stalledLeaderChanges(img *metadata.Image) []kmeta.Record {
	var stalled []int32
	e := c.election(img)
	for b := range img.Brokers() {
		disk := c.options.Liveness.Disk(b)
		if disk == liveness.DiskStalled {
			stalled = append(stalled, b.ID)
		}
		verdict := c.options.Liveness.Verdict(b)
		missing := verdict == liveness.Silent || verdict == liveness.Disconnected
		if disk != liveness.DiskHealthy || missing {
			delete(e.active, b.ID)
		}
	}
	if len(stalled) == 0 {
		return nil
	}
	var leader int32
	var inSync int
	return e.changes(func(p *metadata.Partition) bool {
		leader, inSync = p.Leader, len(p.ISR)
		return slices.Contains(stalled, p.Leader) && slices.ContainsFunc(p.ISR, func(id int32) bool { return e.active[id] != nil })
	}, func(ch *partitionChange) {
		// The stalled broker also leaves the ISR if it can be spared. Otherwise writes would wait replica.lag.time.max.ms for it.
		if inSync > e.minISR {
			ch.remove(leader, false)
		}
	})
}
