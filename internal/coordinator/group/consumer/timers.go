package consumer

import (
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/core"
)

// timers are the deadlines of a member. Each removes the member when it fires. keeps I4, I6
type timers struct {
	session *core.Timer
	// rebalance runs while the member must revoke partitions or, in the classic protocol, must send JoinGroup.
	rebalance *core.Timer
	// sync runs from a classic member's JoinGroup to its SyncGroup.
	sync *core.Timer
}

// Loaded begins the members' sessions.
func (c *Group) Loaded(now time.Time) {
	for _, m := range c.members {
		c.renewSession(now, m)
		c.watchRevocation(now, m)
	}
}

func (c *Group) removalTimer(id, cause string) *core.Timer {
	return &core.Timer{Fire: func(now time.Time) core.Effect { return c.fence(now, id, cause) }}
}

func (m *member) rebalanceDeadline(now time.Time) time.Time {
	return now.Add(time.Duration(m.rebalanceTimeoutMs) * time.Millisecond)
}

// renewSession renews a member's session.
func (c *Group) renewSession(now time.Time, m *member) {
	if m.session == nil {
		m.session = c.removalTimer(m.id, "session timeout")
	}
	timeout := c.s.Duration(c.name, "consumer.session.timeout.ms", c.s.config.SessionTimeout)
	if m.classic != nil {
		timeout = time.Duration(m.classic.SessionTimeoutMs) * time.Millisecond
	}
	c.s.Arm(m.session, now.Add(timeout))
}

// watchRevocation bounds how long a member takes to revoke partitions.
func (c *Group) watchRevocation(now time.Time, m *member) {
	if m.state != memberUnrevoked {
		c.s.Stop(m.rebalance)
		return
	}
	c.startRebalanceTimer(now, m, "rebalance timeout: partitions were not revoked")
}

// awaitJoin bounds how long a classic member takes to rejoin, from the first time that it is told to.
func (c *Group) awaitJoin(now time.Time, m *member) {
	c.startRebalanceTimer(now, m, "no JoinGroup within the rebalance timeout")
}

func (c *Group) startRebalanceTimer(now time.Time, m *member, cause string) {
	if !m.rebalance.Running() {
		m.rebalance = c.removalTimer(m.id, cause)
		c.s.Arm(m.rebalance, m.rebalanceDeadline(now))
	}
}

// awaitSync bounds how long a classic member that has joined takes to ask for its assignment.
func (c *Group) awaitSync(now time.Time, m *member) {
	c.s.Stop(m.rebalance)
	if m.sync == nil {
		m.sync = c.removalTimer(m.id, "no SyncGroup within the rebalance timeout")
	}
	c.s.Arm(m.sync, m.rebalanceDeadline(now))
}

func (c *Group) stopTimers(m *member) { c.s.Stop(m.session, m.rebalance, m.sync) }
