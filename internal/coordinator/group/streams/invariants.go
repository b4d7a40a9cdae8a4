package streams

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/coordinator/group/streams/topology"
)

func (g *Group) CheckInvariants() {
	invariants.Check(g.assignmentEpoch <= g.Epoch,
		"streams I2: %s has epoch %d and an assignment for %d", g.name, g.Epoch, g.assignmentEpoch)
	active := map[topology.Task]string{}
	for id, m := range g.members {
		invariants.Check(m.epoch <= g.Epoch, "streams I2: %s has epoch %d, and its member %s has %d", g.name, g.Epoch, id, m.epoch)
		for _, held := range []topology.Tasks{m.assigned, m.revoking} {
			for t := range held {
				if other := active[t]; other != "" && !t.Standby {
					invariants.Fail("streams I3: in %s, task %v is active on %s and %s", g.name, t, other, id)
				}
				active[t] = id
			}
		}
	}
}

func (g *Group) Dump(w io.Writer) {
	fmt.Fprintf(w, "  epoch %d hash %d, target %v of %d at %d\n", g.Epoch, g.MetadataHash, g.target, g.assignmentEpoch, g.assignedMs)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(w, "  %s %q %d/%d %d has %v revokes %v\n", id, m.ProcessID, m.epoch, m.previous, m.state, m.assigned, m.revoking)
	}
}
