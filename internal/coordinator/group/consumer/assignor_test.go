package consumer

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

func TestAssignors(t *testing.T) {
	topics := func(names ...string) map[kmeta.UUID]*metadata.Topic {
		out := map[kmeta.UUID]*metadata.Topic{}
		for _, n := range names {
			id := kmeta.UUID{n[0]}
			out[id] = &metadata.Topic{ID: id, Name: n, Partitions: make([]*metadata.Partition, map[string]int{"a": 4, "b": 4, "c": 3}[n])}
		}
		return out
	}
	show := func(out map[string]assignment.Set) (s string) {
		for _, id := range slices.Sorted(maps.Keys(out)) {
			s += id
			for _, t := range out[id] {
				s += fmt.Sprint(" ", string(t.ID[:1]), t.Numbers())
			}
			s += "; "
		}
		return s
	}
	two := []assignment.Member{{ID: "x", Topics: topics("a", "b")}, {ID: "y", Topics: topics("a", "b")}, {ID: "z", Topics: topics("a", "b")}}
	got := show(assignRange(two))
	if want := "x a[0 1] b[0 1]; y a[2] b[2]; z a[3] b[3]; "; got != want {
		t.Errorf("range: %s, want %s", got, want)
	}
	size := func(p assignment.Set) (n int) {
		for _, t := range p {
			n += len(t.Partitions)
		}
		return n
	}
	first := assignUniform(two)
	if got, want := fmt.Sprint(size(first["x"]), size(first["y"]), size(first["z"])), "3 3 2"; got != want {
		t.Errorf("uniform: %s, want %s", got, want)
	}
	for i := range two {
		two[i].Previous = first[two[i].ID]
	}
	fewer := assignUniform(two[:2])
	for _, id := range []string{"x", "y"} {
		if !first[id].Within(fewer[id]) || size(fewer[id]) != 4 {
			t.Errorf("uniform moved partitions of %s: %s, then %s", id, show(first), show(fewer))
		}
	}
	got = show(assignUniform([]assignment.Member{{ID: "x", Topics: topics("a", "b", "c")}, {ID: "y", Topics: topics("c")}}))
	if want := "x a[0 1 2 3] b[0 1 2 3]; y c[0 1 2]; "; got != want {
		t.Errorf("uniform, unlike subscriptions: %s, want %s", got, want)
	}
}
