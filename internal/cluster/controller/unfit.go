package controller

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/base/timing"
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
	var ends logEnds
	if img := c.Image(); holdsUpAll { // the judge has given notice
		handovers := handoversIn(img, c.reliefChanges(img, nil, v))
		defer c.announce(handovers)()
		ends = c.askLogEnds(handovers, c.rivals)
	}
	var recs []kmeta.Record
	err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
		b, err := registeredBroker(d.img, judged.ID, judged.Epoch)
		if err != nil {
			return nil, err
		}
		if holdsUpAll { // relieveUnfit follows up on a narrower scope
			recs = c.reliefChanges(d.img, ends, v)
		}
		return append(recs, b.VerdictRecord(v.Unfitness)), nil
	})
	switch {
	case err != nil:
		c.logger.Warn("cannot store a verdict on a broker", "broker", v.Broker, "verdict", v.String(), "error", err)
	case v.Cause == metadata.Fit:
		c.logger.Info("a broker is fit again", "broker", v.Broker)
	case !holdsUpAll:
		c.logger.Info("an unfit broker works again, and may rejoin the ISRs that need it", "broker", v.Broker)
	default:
		guard.Unfit.Warn(c.logger, "a broker is unfit", "broker", v.Broker, "cause", v.String(), "partitions", len(recs))
	}
	return err == nil
}

// rivals returns the followers that could take over, if there is a choice.
func (c *Controller) rivals(h handover) []int32 {
	img := c.Image()
	ids := slices.DeleteFunc(slices.Clone(h.ISR), func(id int32) bool {
		return id == h.Leader || img.IsUnfit(id) || !c.canRelieve(img.Broker(id))
	})
	if len(ids) < 2 {
		return nil
	}
	return ids
}

func (c *Controller) canRelieve(b *metadata.Broker) bool {
	if !b.Active() {
		return false
	}
	contact := c.options.Liveness.Contact(b)
	return c.options.Liveness.Disk(b) == liveness.DiskHealthy && contact != liveness.Silent && contact != liveness.Disconnected
}

// relieveUnfit applies the verdicts to the partitions that are new, or that could not do without their unfit broker before.
func (c *Controller) relieveUnfit() {
	img := c.Image()
	recs := c.reliefChanges(img, nil)
	if len(recs) == 0 {
		return
	}
	handovers := handoversIn(img, recs)
	defer c.announce(handovers)()
	if len(handovers) > 0 {
		timing.Sleep(c.ctx, c.options.Liveness.Notice())
	}
	ends := c.askLogEnds(handovers, c.rivals)
	err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
		recs = c.reliefChanges(d.img, ends)
		handovers = handoversIn(d.img, recs)
		return recs, nil
	})
	if err != nil {
		c.logger.Warn("cannot move partitions away from a broker that is unfit or has a stalled disk", "error", err)
	} else if len(recs) > 0 {
		for _, h := range handovers {
			c.options.Liveness.Relieved(h.Leader, c.Image().Offset())
		}
		guard.Handover.Warn(c.logger, "moved partitions away from a broker that is unfit or has a stalled disk", "partitions", len(recs))
	}
}

// reliefChanges returns the changes for the brokers that are unfit in img, or by a new verdict. A broker with a stalled disk gives up its
// leaderships without a verdict too: there is none in a cluster with Kafka's nodes, or while half of the others have symptoms. keeps I15
func (c *Controller) reliefChanges(img *metadata.Image, ends logEnds, begun ...fitness.Verdict) []kmeta.Record {
	var unfit, stalled, healthy, keepLag []int32
	monitor := c.options.Liveness
	verdicts := map[int32]metadata.Unfitness{}
	for b := range img.Brokers() {
		verdicts[b.ID], _ = img.Unfit(b.ID)
	}
	for _, v := range begun {
		verdicts[v.Broker] = v.Unfitness
	}
	for b := range img.Brokers() {
		switch {
		case verdicts[b.ID].Cause != metadata.Fit:
			unfit = append(unfit, b.ID)
		case monitor.Disk(b) == liveness.DiskStalled && monitor.DiskHarms(b):
			stalled = append(stalled, b.ID)
		case c.canRelieve(b):
			healthy = append(healthy, b.ID)
		}
		if monitor.KeepsLag(b) {
			keepLag = append(keepLag, b.ID)
		}
	}
	if len(unfit)+len(stalled) == 0 {
		return nil
	}
	e, withAll := c.election(img), c.election(img)
	for id := range e.active {
		if !slices.Contains(healthy, id) {
			delete(e.active, id)
		}
	}
	// leaving returns the members that a partition would rather do without.
	leaving := func(p *metadata.Partition) []int32 {
		var followers []int32
		if !slices.Contains(keepLag, p.Leader) {
			followers = excluding(including(p.ISR, unfit), []int32{p.Leader})
		}
		// The only follower lacks what a leader took while their link was broken, and could do no more in its place.
		verdict := verdicts[p.Leader]
		pairOverLink := len(p.ISR) == 2 && (verdict.Cause == metadata.UnfitLink || verdict.Cause == metadata.UnfitFetches)
		severed := pairOverLink && monitor.Severed(p.ISR[0], p.ISR[1])
		switch {
		case severed && !slices.Contains(keepLag, p.Leader):
			return excluding(p.ISR, []int32{p.Leader})
		case severed || (pairOverLink && verdict.Scope != metadata.HoldsUpAll):
			return nil
		case slices.Contains(unfit, p.Leader) || slices.Contains(stalled, p.Leader):
			return append([]int32{p.Leader}, followers...)
		case slices.Contains(healthy, p.Leader):
			return followers
		}
		return nil
	}
	return e.changes(func(p *metadata.Partition) bool {
		canLead := func(id int32) bool { return e.active[id] != nil && e.active[id].HasOnline(p.Directory(id)) }
		return len(leaving(p)) > 0 && slices.ContainsFunc(p.ISR, canLead)
	}, func(ch *partitionChange) {
		ids, leader := leaving(ch.before), ch.before.Leader
		if !slices.Contains(ids, leader) && e.active[leader] == nil { // it stays in this partition only
			ch.e = withAll
		}
		working := slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return id == leader || verdicts[id].HoldsUp(leader) })
		for _, id := range slices.Concat(excluding(ids, working), working) { // if not all can leave, those that work stay
			if len(ch.isr) > verdicts[id].OthersNeeded(leader, ch.minISR) {
				ch.remove(id, false)
			}
		}
		ch.orderSuccessors(ends, verdicts[leader])
	})
}

// orderSuccessors puts the longest log first. Among equals, and without answers, the other end of the leader's broken link is the last.
func (ch *partitionChange) orderSuccessors(ends logEnds, onLeader metadata.Unfitness) {
	var cutOff []int32
	if onLeader.Cause != metadata.Fit {
		cutOff = []int32{onLeader.Peer}
	}
	ch.successors.order = slices.Concat(excluding(ch.replicas, cutOff), including(ch.replicas, cutOff))
	slices.SortStableFunc(ch.successors.order, func(a, b int32) int {
		return cmp.Compare(ends.of(ch.topic, ch.number, b), ends.of(ch.topic, ch.number, a))
	})
}
