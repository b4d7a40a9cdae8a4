package topology

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
)

// join repartitions "a" and joins it with "b".
func join(fixed int32) *Topology {
	return &Topology{Subtopologies: []kmeta.Subtopology{{
		SubtopologyID: "0", SourceTopics: []string{"b"}, RepartitionSourceTopics: []kmeta.StreamsTopic{{Name: "r", Partitions: fixed}},
		StateChangelogTopics: []kmeta.StreamsTopic{{Name: "c"}},
		CopartitionGroups:    []kmeta.CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
	}, {SubtopologyID: "1", SourceTopics: []string{"a"}, RepartitionSinkTopics: []string{"r"}}}}
}

func TestLayout(t *testing.T) {
	unjoined, loop, unwritten := join(0), join(0), join(0)
	unjoined.Subtopologies[0].CopartitionGroups = nil
	loop.Subtopologies[1].SourceTopics, loop.Subtopologies[1].RepartitionSourceTopics = nil, []kmeta.StreamsTopic{{Name: "r"}}
	unwritten.Subtopologies[1].RepartitionSinkTopics = nil
	sources := map[string]int32{"a": 5, "b": 3}
	for _, c := range []struct {
		topology *Topology
		existing map[string]int32
		want     string
	}{
		{join(0), nil, "Source topics a, b are missing."},
		{join(0), sources, "Internal topics are missing: c, r c:3 r:3"},
		{unjoined, sources, "c:5 r:5"},
		{join(4), sources, "Number of partitions [4] of repartition topic [r]"},
		{join(0), map[string]int32{"a": 5, "b": 3, "c": 2}, "expected 3, found 2"},
		{join(3), map[string]int32{"a": 5, "b": 3, "c": 3, "r": 3}, "map[0:3 1:5]"},
		{loop, sources, "loops"},
		{unwritten, sources, "never used as a sink"},
	} {
		l, got := NewLayout(c.topology, c.existing)
		if l != nil && l.Ready() {
			got = fmt.Sprint(l.Tasks)
		} else if l != nil {
			got = l.Problem.StatusDetail
			for _, m := range l.Missing {
				got += fmt.Sprintf(" %s:%d", m.Topic, m.NumPartitions)
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestAssignmentsAreCompleteBalancedAndSticky(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		stateless, stateful, standbys := 1+r.Int32N(9), 1+r.Int32N(9), r.IntN(3)
		l, _ := NewLayout(join(0), map[string]int32{"a": stateless, "b": stateful, "c": stateful, "r": stateful})
		var members []Member
		for range 12 {
			if len(members) > 1 && r.IntN(3) == 0 {
				members = members[1:]
			} else {
				members = append(members, Member{Process: fmt.Sprint(r.IntN(4))})
			}
			share, copies, held, processes := int(stateless+stateful)/len(members), map[Task]int{}, map[string]bool{}, map[string]bool{}
			for i, tasks := range l.Assign(members, standbys) {
				m := &members[i]
				active, before := Stored(tasks.Record(false), nil), Stored(m.Previous.Record(false), nil)
				if len(active) < share || len(active) > share+1 || active.Common(before) < min(len(before), share) {
					t.Fatalf("seed %d: from %v to %v, with a share of %d", seed, before, active, share)
				}
				for task := range tasks {
					key := fmt.Sprint(m.Process, task.As(false))
					if copies[task]++; held[key] {
						t.Fatalf("seed %d: process and task %s twice", seed, key)
					}
					held[key] = true
				}
				m.Previous, processes[m.Process] = tasks, true
			}
			for id, wantStandbys := range map[string]int{"0": min(standbys, len(processes)-1), "1": 0} {
				for p := range l.Tasks[id] {
					if copies[Task{id, p, false}] != 1 || copies[Task{id, p, true}] != wantStandbys {
						t.Fatalf("seed %d: task %s_%d in %v", seed, id, p, copies)
					}
				}
			}
		}
	}
}

func FuzzLayout(f *testing.F) {
	f.Add(kmeta.AppendVersioned(nil, join(3), 0)[2:])
	f.Fuzz(func(t *testing.T, data []byte) {
		var topology Topology
		if topology.ReadBody(data, 0) != nil {
			return
		}
		l, invalid := NewLayout(&topology, map[string]int32{"a": 5, "b": 3, "c": 3, "r": 3})
		if invalid == "" && l.Ready() && len(l.Assign([]Member{{}}, 1)[0]) < len(topology.Subtopologies) {
			t.Error("a subtopology has no task")
		}
	})
}
