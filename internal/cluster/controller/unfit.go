package controller

import (
	"slices"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// An unfit broker leads nothing and is in no ISR, wherever the others can do without it. It is not fenced, because it may have a
// partition's only replica. See docs/decisions/0080.

// storeVerdict writes a verdict together with its effect. It reports whether that has succeeded.
func (c *Controller) storeVerdict(v fitness.Verdict, reach *reachability) bool {
	judged := c.Image().Broker(v.Broker)
	if judged == nil {
		return false
	}
	holdsUpAll := v.Cause != metadata.Fit && v.Scope == metadata.HoldsUpAll
	ownDisk := holdsUpAll && v.Cause == metadata.UnfitDisk && c.options.Liveness.Local(judged)
	if ownDisk && c.quorum.Replaceable() && reach.yield(v.String()) { // the write would wait for that disk
		return false
	}
	var recs []kmeta.Record
	err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
		b, err := registeredBroker(d.img, judged.ID, judged.Epoch)
		if err != nil {
			return nil, err
		}
		if holdsUpAll { // relieveUnfit follows up on a narrower scope
			recs = c.reliefChanges(d.img, b.ID)
		}
		return append(recs, b.VerdictRecord(v.Unfitness)), nil
	})
	switch {
	case err != nil:
		c.logger.Warn("cannot store a verdict on a broker", "broker", v.Broker, "verdict", v.String(), "error", err)
	case v.Cause == metadata.Fit:
		c.logger.Info("a broker is fit again", "broker", v.Broker)
	case !holdsUpAll:
		c.logger.Info("an unfit broker may follow where a partition has no second copy", "broker", v.Broker)
	default:
		guard.Unfit.Warn(c.logger, "a broker is unfit", "broker", v.Broker, "cause", v.String(), "partitions", len(recs))
	}
	return err == nil
}

// relieveUnfit applies the verdicts to the partitions that are new, or that could not do without their unfit broker before.
func (c *Controller) relieveUnfit() {
	if !c.active() || len(c.reliefChanges(c.Image())) == 0 {
		return
	}
	var recs []kmeta.Record
	err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
		recs = c.reliefChanges(d.img)
		return recs, nil
	})
	if err != nil {
		c.logger.Warn("cannot move partitions away from a broker that is unfit or has a stalled disk", "error", err)
	} else if len(recs) > 0 {
		guard.Handover.Warn(c.logger, "moved partitions away from a broker that is unfit or has a stalled disk", "partitions", len(recs))
	}
}

// reliefChanges returns the changes for the brokers that are unfit in img, and for those named. A broker with a stalled disk gives up its
// leaderships without a verdict too: there is none in a cluster with Kafka's nodes, or while half of the others have symptoms. keeps I15
func (c *Controller) reliefChanges(img *metadata.Image, named ...int32) []kmeta.Record {
	var unfit, stalled, healthy, keepLag []int32
	monitor := c.options.Liveness
	for b := range img.Brokers() {
		contact := monitor.Verdict(b)
		switch disk := monitor.Disk(b); {
		case img.IsUnfit(b.ID) || slices.Contains(named, b.ID):
			unfit = append(unfit, b.ID)
		case disk == liveness.DiskStalled:
			stalled = append(stalled, b.ID)
		case b.Active() && disk == liveness.DiskHealthy && contact != liveness.Silent && contact != liveness.Disconnected:
			healthy = append(healthy, b.ID)
		}
		if monitor.KeepsLag(b) {
			keepLag = append(keepLag, b.ID)
		}
	}
	if len(unfit)+len(stalled) == 0 {
		return nil
	}
	e := c.election(img)
	for id := range e.active {
		if !slices.Contains(healthy, id) {
			delete(e.active, id)
		}
	}
	// leaving returns the members that a partition would rather do without.
	leaving := func(p *metadata.Partition) []int32 {
		switch {
		case slices.Contains(unfit, p.Leader) || slices.Contains(stalled, p.Leader):
			return []int32{p.Leader}
		case slices.Contains(healthy, p.Leader) && !slices.Contains(keepLag, p.Leader):
			return including(p.ISR, unfit)
		}
		return nil
	}
	return e.changes(func(p *metadata.Partition) bool {
		canLead := func(id int32) bool { return e.active[id] != nil && e.active[id].HasOnline(p.Directory(id)) }
		return len(leaving(p)) > 0 && slices.ContainsFunc(p.ISR, canLead)
	}, func(ch *partitionChange) {
		for _, id := range leaving(ch.before) {
			verdict, _ := img.Unfit(id)
			if slices.Contains(named, id) {
				verdict.Scope = metadata.HoldsUpAll
			}
			if len(ch.isr) > verdict.OthersNeeded(ch.before.Leader, ch.minISR) {
				ch.remove(id, false)
			}
		}
	})
}
