package classic

import (
	"github.com/quire-log/quire/internal/base/invariants"
)

func (c *Group) CheckInvariants() {
	name, joins := c.name, 0
	for _, m := range c.members {
		if m.join != nil {
			joins++
		}
		invariants.Check(m.sync == nil || c.state == stateCompleting, "classic I2: %s is %s and holds a SyncGroup", name, c.state)
		invariants.Check(c.byID[m.id] == m, "classic I3: %s cannot find its member %s", name, m.id)
		invariants.Check(m.session.Running(), "classic I3: in %s, the session of %s does not run", name, m.id)
	}
	invariants.Check(joins == c.waitingJoins, "classic I2: %s holds %d JoinGroups and counts %d", name, joins, c.waitingJoins)
	invariants.Check(joins == 0 || c.state == statePreparing, "classic I2: %s is %s and holds a JoinGroup", name, c.state)
	invariants.Check(c.state != statePreparing || c.rebalance.Running(), "classic I2: no timer ends the rebalance of %s", name)
	invariants.Check(len(c.byID) == len(c.members), "classic I3: %s has %d members and %d ids", name, len(c.members), len(c.byID))
	empty := len(c.members) == 0
	invariants.Check(empty == (c.state == stateEmpty) || c.state == statePreparing,
		"classic I4: %s is %s with %d members", name, c.state, len(c.members))
	invariants.Check(empty || c.byID[c.leader] != nil, "classic I4: the leader %q of %s is not a member", c.leader, name)
}
