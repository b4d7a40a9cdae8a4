package consumer

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/invariants"
)

func (c *Group) CheckInvariants() {
	invariants.Check(c.assignmentEpoch <= c.epoch,
		"consumer I2: %s has epoch %d and an assignment for %d", c.name, c.epoch, c.assignmentEpoch)
	for id, m := range c.members {
		invariants.Check(m.epoch <= c.epoch, "consumer I2: %s has epoch %d, and its member %s has %d", c.name, c.epoch, id, m.epoch)
		invariants.Check(!m.assigned.Touches(m.revoking), "consumer I3: in %s, %s keeps a partition that it revokes", c.name, id)
		for _, t := range slices.Concat(m.assigned, m.revoking) {
			for _, p := range t.Partitions {
				if owner := c.owners[t.ID][p.Number]; owner != id {
					invariants.Fail("consumer I3: in %s, %s holds partition %d of %s, whose owner is %q", c.name, id, p.Number, t.ID, owner)
				}
			}
		}
	}
}

// CheckSessions checks I4. It must not be called while an Effect waits for its Then.
func (c *Group) CheckSessions() {
	for id, m := range c.members {
		invariants.Check(m.session.Running(), "consumer I4: in %s, the session of %s does not run", c.name, id)
	}
}

func (c *Group) Dump(w io.Writer) {
	fmt.Fprintf(w, "  epoch %d hash %d, target %v of %d at %d\n", c.epoch, c.metadataHash, c.target, c.assignmentEpoch, c.assignedMs)
	fmt.Fprintf(w, "  regexes %v, static %v, owners %v\n", c.regexes, c.static, c.owners)
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		m := c.members[id]
		fmt.Fprintf(w, "  %s %q %v %q %d/%d %d has %v revokes %v\n", id, m.instance, m.topics, m.regex, m.epoch, m.previous,
			m.state, m.assigned, m.revoking)
	}
}
