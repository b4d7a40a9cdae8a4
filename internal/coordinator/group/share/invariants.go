package share

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/invariants"
)

func (g *Group) CheckInvariants() {
	invariants.Check(g.assignmentEpoch <= g.epoch,
		"share group I2: %s has epoch %d and an assignment for %d", g.name, g.epoch, g.assignmentEpoch)
	for id, m := range g.members {
		invariants.Check(m.epoch <= g.epoch, "share group I2: %s has epoch %d, and its member %s has %d", g.name, g.epoch, id, m.epoch)
	}
	for _, id := range g.topics.deleting {
		invariants.Check(g.topics.initializing.Of(id) == nil, "share group I3: %s both deletes and initializes topic %s", g.name, id)
	}
}

func (g *Group) Dump(w io.Writer) {
	fmt.Fprintf(w, "  epoch %d hash %d, target %v of %d at %d, topics %v\n", g.epoch, g.metadataHash, g.target,
		g.assignmentEpoch, g.assignedMs, g.topics)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fmt.Fprintf(w, "  %s %v %d/%d has %v\n", id, m.SubscribedTopicNames, m.epoch, m.previous, m.assigned)
	}
}
