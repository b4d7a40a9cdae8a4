package replica_test

import "math/rand/v2"

// These steps put simple ones in orders that an even mix seldom reaches.

// takeDown stops h in one of the ways that differ in what its log keeps, and in what the controller learns.
func (c *cluster) takeDown(h *host, r *rand.Rand) {
	ways := []func(*host, uint32){c.stop, c.kill, c.losePower, c.losePower, c.removeLog, c.replaceDisk, c.cutLog}
	ways[r.IntN(len(ways))](h, r.Uint32())
	c.afterStep()
}

// outrunByRestart has the leader ask to add h to the ISR. The request arrives after h has restarted, perhaps with fewer records.
func (c *cluster) outrunByRestart(h *host, arg uint32) {
	c.produce(h, arg)
	c.settle()
	c.fence(h)
	c.unfence(h)
	c.publish()
	c.afterStep()
	leader := c.leaderNear(h)
	if h.process == nil || leader == nil || leader == h.process {
		return
	}
	c.round(h.process, h.process.fetchLoop())
	c.hop(leader, changingISR)
	c.afterStep()
	c.takeDown(h, rand.New(rand.NewPCG(uint64(arg), 3)))
	c.start(h)
	c.unfence(h)
	c.finish(leader, changingISR)
	c.afterStep()
	c.publish()
	c.afterStep()
}

// collapse takes the brokers away one by one while the others write on. They then return one by one, and may go away again.
func (c *cluster) collapse(_ *host, arg uint32) {
	r := rand.New(rand.NewPCG(uint64(arg), 4))
	sometimes := func(oneIn int, part func()) {
		if r.IntN(oneIn) == 0 {
			part()
			c.afterStep()
		}
	}
	sometimes(2, c.settle)
	for _, i := range r.Perm(len(c.hosts)) {
		h := c.hosts[i]
		sometimes(2, func() { c.produce(h, r.Uint32()) })
		sometimes(2, c.replicate)
		if r.IntN(4) > 0 {
			c.takeDown(h, r)
		}
		c.fence(h)
		c.publish()
		c.afterStep()
	}
	for _, i := range r.Perm(len(c.hosts)) {
		h := c.hosts[i]
		c.start(h)
		c.afterStep()
		sometimes(2, c.describeLogs)
		sometimes(4, func() {
			c.takeDown(h, r)
			c.start(h)
		})
		c.unfence(h)
		c.afterStep()
		sometimes(2, c.describeLogs)
		sometimes(3, func() { c.waitOut(h, r.Uint32()) })
		sometimes(3, func() { c.fence(h) })
	}
	c.describeLogs()
}

// diverge deposes one or two leaders whose last batches are not on all replicas. The brokers that remain commit what they have and
// are killed, so that the election finds logs that conflict.
func (c *cluster) diverge(follower *host, arg uint32) {
	r := rand.New(rand.NewPCG(uint64(arg), 5))
	c.settle()
	first := c.writeAsLeader(1+r.IntN(3), r)
	if first == nil || follower.process == nil {
		return
	}
	c.round(follower.process, follower.process.fetchLoop())
	c.fence(first)
	c.publish()
	c.afterStep()
	if second := c.writeAsLeader(r.IntN(2), r); second != nil && r.IntN(3) > 0 {
		c.fence(second)
		c.unfence(first)
		c.publish()
		c.afterStep()
	}
	c.replicate()
	checkpoints := r.IntN(2) == 0
	for _, h := range c.hosts {
		if h.process == nil || !c.Image().Broker(h.id).Active() {
			continue
		}
		if checkpoints {
			h.process.logs.Maintain(ctx)
		}
		c.kill(h, 0)
		c.afterStep()
	}
	for _, h := range c.hosts {
		c.start(h)
		c.afterStep()
	}
	for _, h := range c.hosts {
		c.unfence(h)
		c.afterStep()
	}
	c.describeLogs()
}

// writeAsLeader has the leader append some batches, and returns it. It returns nil if there is none.
func (c *cluster) writeAsLeader(batches int, r *rand.Rand) *host {
	id := c.meta().Leader
	if id < 0 {
		return nil
	}
	for range batches {
		c.produce(c.hosts[id-1], r.Uint32())
		c.afterStep()
	}
	return c.hosts[id-1]
}

// replicate has the brokers that are not fenced fetch and join the ISR, until they know the high watermark.
func (c *cluster) replicate() {
	for range 4 {
		for _, h := range c.hosts {
			if h.process != nil && c.Image().Broker(h.id).Active() {
				c.round(h.process, h.process.fetchLoop())
				c.round(h.process, changingISR)
				c.afterStep()
			}
		}
	}
}

// loseLastLeader leaves the leader alone in the ISR, and then takes it away too. It returns before the others do.
func (c *cluster) loseLastLeader(other *host, arg uint32) {
	r := rand.New(rand.NewPCG(uint64(arg), 6))
	c.settle()
	leader := c.writeAsLeader(2, r)
	if leader == nil {
		return
	}
	c.replicate()
	for _, h := range c.hosts {
		if h != leader {
			c.fence(h)
		}
	}
	c.publish()
	c.afterStep()
	if other != leader && r.IntN(2) == 0 {
		c.moveOffAndBack(other, 0)
	}
	c.takeDown(leader, r)
	c.fence(leader)
	if r.IntN(2) == 0 {
		c.cutPowerDuringStart(leader, r)
	}
	c.publish()
	if other.process != nil {
		c.round(other.process, reporting)
	}
	c.afterStep()
	c.start(leader)
	c.unfence(leader)
	c.afterStep()
	c.settle()
}

// cutPowerDuringStart starts a stopped broker, whose power goes at one of its next disk operations.
func (c *cluster) cutPowerDuringStart(h *host, r *rand.Rand) {
	if h.process != nil || !c.risk(h, !c.flushes) {
		return
	}
	h.disk.CrashAfter(1 + r.IntN(30))
	h.cutAhead = true
	c.start(h)
	c.afterStep()
}
