package share

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

func TestShareAssignor(t *testing.T) {
	for count := 1; count <= 9; count++ {
		topic := &metadata.Topic{ID: kmeta.UUID{1}, Name: "t", Partitions: make([]*metadata.Partition, count)}
		all := assignment.All([]*metadata.Topic{topic})
		var target map[string]assignment.Set
		assign := func(size int) map[string]assignment.Set {
			var in []assignment.Member
			for i := range size {
				in = append(in, assignment.Member{ID: fmt.Sprint(i), Topics: map[kmeta.UUID]*metadata.Topic{topic.ID: topic}, Previous: target[fmt.Sprint(i)]})
			}
			return assignSimple(in, all)
		}
		for _, size := range []int{1, 2, 3, 7, 8, 20, 19, 5, 4, 1} {
			target = assign(size)
			var loads []int
			for _, p := range target {
				loads = append(loads, len(list(p)))
			}
			if slices.Min(loads) == 0 || slices.Max(loads) > slices.Min(loads)+1 || !assignment.Union(slices.Collect(maps.Values(target))...).Same(all) {
				t.Errorf("%d partitions, %d members: loads %v", count, size, loads)
			}
			if !maps.EqualFunc(target, assign(size), assignment.Set.Same) {
				t.Errorf("%d partitions, %d members: partitions move without a cause", count, size)
			}
		}
	}
}
