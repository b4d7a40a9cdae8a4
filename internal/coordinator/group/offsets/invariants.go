package offsets

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/invariants"
)

// CheckInvariants checks I2 and I3.
func (g *Group) CheckInvariants() {
	for o := range g.allOffsets {
		for name, t := range o {
			invariants.Check(t.n > 0, "offsets I2: %s holds topic %s without partitions", g.name, name)
			_, holds := t.topic.holders[g]
			invariants.Check(holds && g.s.topics[name] == t.topic, "offsets I2: the deletion of topic %s would miss %s", name, g.name)
		}
	}
	for id, p := range g.pending {
		_, listed := g.s.open[id][g]
		invariants.Check(listed && len(p) > 0, "offsets I3: the marker of producer %d would miss %s, or finds nothing there", id, g.name)
	}
}

// Dump writes the offsets in a fixed order. With positions, it adds where in the log each of them stands.
func (g *Group) Dump(w io.Writer, positions bool) {
	show := func(topic string, partition int32, c *committed) bool {
		if !positions {
			c.at = 0
		}
		fmt.Fprintf(w, "  %s-%d %+v\n", topic, partition, *c)
		return true
	}
	g.offsets.each(show)
	for _, id := range slices.Sorted(maps.Keys(g.pending)) {
		fmt.Fprintf(w, "  pending of %d\n", id)
		g.pending[id].each(show)
	}
}
