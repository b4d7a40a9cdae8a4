package topology

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// A Task is one partition of a subtopology, in one of two roles.
type Task struct {
	Subtopology string
	Partition   int32
	Standby     bool
}

// As returns the same task in a role.
func (t Task) As(standby bool) Task { return Task{t.Subtopology, t.Partition, standby} }

// Tasks is a set. In a member's assignment, the value is the member epoch since which it has the task.
type Tasks map[Task]int32

// Has reports whether t is in the set.
func (s Tasks) Has(t Task) bool {
	_, ok := s[t]
	return ok
}

// Common counts the tasks that are in both sets.
func (s Tasks) Common(other Tasks) (n int) {
	for t := range s {
		if other.Has(t) {
			n++
		}
	}
	return n
}

// Same compares two sets without their epochs.
func (s Tasks) Same(other Tasks) bool { return len(s) == len(other) && s.Common(other) == len(s) }

// Requested returns the tasks that a heartbeat reports, or nil if it reports nothing.
func Requested(r *kmsg.StreamsGroupHeartbeatRequest) Tasks {
	if r.ActiveTasks == nil {
		return nil
	}
	s := Tasks{}
	for i, list := range slices.Concat(r.ActiveTasks, r.StandbyTasks) {
		for _, p := range list.Partitions {
			s[Task{list.SubtopologyID, p, i >= len(r.ActiveTasks)}] = 0
		}
	}
	return s
}

// Stored returns the tasks of a target assignment record.
func Stored(active, standby []kmeta.StreamsTasks) Tasks {
	s := Tasks{}
	for i, list := range slices.Concat(active, standby) {
		for _, p := range list.Partitions {
			s[Task{list.SubtopologyID, p, i >= len(active)}] = 0
		}
	}
	return s
}

// Owned returns the tasks of a current assignment record. Those that have no epoch get memberEpoch.
func Owned(active []kmeta.OwnedTasks, standby []kmeta.StreamsTasks, memberEpoch int32) Tasks {
	s := Stored(nil, standby)
	for _, list := range active {
		for i, p := range list.Partitions {
			t := Task{list.SubtopologyID, p, false}
			s[t] = memberEpoch
			if i < len(list.AssignmentEpochs) {
				s[t] = list.AssignmentEpochs[i]
			}
		}
	}
	return s
}

// IDs lists the tasks of one role in order, for a response. The result is not nil.
func (s Tasks) IDs(standby bool) []kmsg.TaskIDs {
	partitions := map[string][]int32{}
	for t := range s {
		if t.Standby == standby {
			partitions[t.Subtopology] = append(partitions[t.Subtopology], t.Partition)
		}
	}
	ids := []kmsg.TaskIDs{}
	for _, id := range slices.Sorted(maps.Keys(partitions)) {
		slices.Sort(partitions[id])
		ids = append(ids, kmsg.TaskIDs{SubtopologyID: id, Partitions: partitions[id]})
	}
	return ids
}

// Record lists the tasks of one role for a record.
func (s Tasks) Record(standby bool) []kmeta.StreamsTasks {
	return convert(s.IDs(standby), func(t kmsg.TaskIDs) kmeta.StreamsTasks {
		return kmeta.StreamsTasks{SubtopologyID: t.SubtopologyID, Partitions: t.Partitions}
	})
}

// WithEpochs lists the active tasks for a current assignment record.
func (s Tasks) WithEpochs() []kmeta.OwnedTasks {
	return convert(s.IDs(false), func(t kmsg.TaskIDs) kmeta.OwnedTasks {
		epochs := convert(t.Partitions, func(p int32) int32 { return s[Task{t.SubtopologyID, p, false}] })
		return kmeta.OwnedTasks{SubtopologyID: t.SubtopologyID, Partitions: t.Partitions, AssignmentEpochs: epochs}
	})
}

// Describe returns the set for StreamsGroupDescribe.
func (s Tasks) Describe() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: s.IDs(false), StandbyTasks: s.IDs(true)}
}

func convert[A, B any](in []A, f func(A) B) (out []B) {
	for _, a := range in {
		out = append(out, f(a))
	}
	return out
}
