package group

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/coordinator/group/core"
)

// watched is a group and its durable state at the last check, until a replay or an image may have changed it.
type watched struct {
	group  *group
	state  string
	checks int
}

func (w *watched) forget() {
	if invariants.Enabled {
		w.group = nil
	}
}

// watchEvery is how many checks share one comparison of durable state, which costs as much as the group is large.
const watchEvery = 16

// checkInvariants runs between events.
func (s *Shard) checkInvariants() {
	s.env.CheckInvariants()
	if !s.loaded {
		return
	}
	w := &s.watched
	if g := w.group; g != nil {
		state := g.dump(true)
		invariants.Check(state == w.state, "group I1: %s changed without a record from\n%s\nto\n%s", g.name(), w.state, state)
	}
	w.group, w.checks = nil, w.checks+1
	left := core.CheckedMax
	for _, g := range s.groups {
		invariants.Check(g.classic == nil || g.other == nil, "group I2: %s has two protocols", g.name())
		g.offsets.CheckInvariants()
		m := g.members()
		cheap := g.other == nil || g.other.Size() <= core.CheckedMax
		if cheap && m != nil {
			m.CheckInvariants()
		}
		if invariants.Enabled && cheap && w.group == nil && w.checks%watchEvery == 0 {
			w.group, w.state = g, g.dump(true)
		}
		left--
		if left == 0 {
			return
		}
	}
}

// dump returns the group's durable state. With positions, it includes where in the log each offset stands.
func (g *group) dump(positions bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s inLog=%v\n", g.name(), g.inLog)
	g.offsets.Dump(&b, positions)
	if m := g.members(); m != nil {
		m.Dump(&b)
	}
	return b.String()
}

// CheckEffect checks I5. Every key begins with its type and its group id.
func CheckEffect(e Effect) {
	id := func(r Record) []byte { return r.Key[4:][:binary.BigEndian.Uint16(r.Key[2:])] }
	for _, r := range e.Records {
		if first := id(e.Records[0]); !bytes.Equal(id(r), first) {
			invariants.Fail("group I5: one effect has records of %q and %q", first, id(r))
		}
	}
}
