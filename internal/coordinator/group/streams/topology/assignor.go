package topology

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/base/invariants"
)

// A Member is a stream thread. The members of a process share its state directory.
type Member struct {
	Process  string
	Previous Tasks // its last target assignment
}

type process struct {
	members int
	tasks   Tasks // in the active role, whatever role they have
}

type assignment struct {
	tasks     []Tasks    // by member
	processes []*process // by member
	everyone  []int
	previous  map[Task][]int
}

// Assign is the sticky assignor. It returns the tasks of each member, which are none unless the layout is ready. keeps I1-I3
func (l *Layout) Assign(members []Member, standbys int) []Tasks {
	a := assignment{previous: map[Task][]int{}}
	processes := map[string]*process{}
	for i, m := range members {
		if processes[m.Process] == nil {
			processes[m.Process] = &process{tasks: Tasks{}}
		}
		processes[m.Process].members++
		a.tasks = append(a.tasks, Tasks{})
		a.processes = append(a.processes, processes[m.Process])
		a.everyone = append(a.everyone, i)
		for t := range m.Previous {
			a.previous[t] = append(a.previous[t], i)
		}
	}
	if !l.Ready() || len(members) == 0 {
		return a.tasks
	}
	var active, standby []Task
	for _, s := range l.subtopologies {
		for p := range l.Tasks[s.SubtopologyID] {
			active = append(active, Task{s.SubtopologyID, p, false})
			if len(s.StateChangelogTopics) > 0 {
				standby = append(standby, slices.Repeat([]Task{{s.SubtopologyID, p, true}}, min(standbys, len(processes)-1))...)
			}
		}
	}
	a.place(active, len(active))
	a.place(standby, len(active)+len(standby))
	if invariants.Enabled {
		a.checkInvariants(len(active))
	}
	return a.tasks
}

// place assigns tasks of one role, after which total tasks are assigned. Up to an even share, a task goes to a member that
// had it in that role, or else in the other one, because that member has its state.
func (a *assignment) place(tasks []Task, total int) {
	share, extra := total/len(a.tasks), total%len(a.tasks)
	// A member that must give up tasks keeps some of every subtopology.
	slices.SortStableFunc(tasks, func(x, y Task) int { return cmp.Compare(x.Partition, y.Partition) })
	for _, otherRole := range []bool{false, true} {
		tasks = slices.DeleteFunc(tasks, func(t Task) bool {
			m := a.lightest(a.previous[t.As(t.Standby != otherRole)], t)
			if m < 0 || len(a.tasks[m]) >= share+min(extra, 1) {
				return false
			}
			a.give(m, t)
			if len(a.tasks[m]) > share {
				extra--
			}
			return true
		})
	}
	// Dealing out one subtopology after the other spreads each over the members.
	slices.SortStableFunc(tasks, func(x, y Task) int { return cmp.Compare(x.Subtopology, y.Subtopology) })
	for _, t := range tasks {
		a.give(a.lightest(a.everyone, t), t)
	}
}

// checkInvariants checks I1 and I2. total is the number of tasks.
func (a *assignment) checkInvariants(total int) {
	active, held := map[Task]bool{}, map[*process]int{}
	var loads []int
	for m, tasks := range a.tasks {
		before := len(active)
		for t := range tasks {
			if !t.Standby {
				invariants.Check(!active[t], "topology I1: task %v is active twice", t)
				active[t] = true
			}
		}
		loads, held[a.processes[m]] = append(loads, len(active)-before), held[a.processes[m]]+len(tasks)
	}
	invariants.Check(len(active) == total && slices.Max(loads) <= slices.Min(loads)+1,
		"topology I1: %d tasks are assigned as %v", total, loads)
	for p, n := range held {
		invariants.Check(n == len(p.tasks), "topology I2: a process holds %d tasks, of which %d are distinct", n, len(p.tasks))
	}
}

func (a *assignment) give(member int, t Task) {
	a.tasks[member][t], a.processes[member].tasks[t.As(false)] = 0, 0
}

// lightest returns the candidate with the fewest tasks, and then the least loaded process, whose process lacks t; or -1.
func (a *assignment) lightest(candidates []int, t Task) int {
	lighter := func(x, y int) bool {
		p, q := a.processes[x], a.processes[y]
		return cmp.Or(cmp.Compare(len(a.tasks[x]), len(a.tasks[y])), cmp.Compare(len(p.tasks)*q.members, len(q.tasks)*p.members)) < 0
	}
	best := -1
	for _, m := range candidates {
		if (best < 0 || lighter(m, best)) && !a.processes[m].tasks.Has(t.As(false)) {
			best = m
		}
	}
	return best
}
