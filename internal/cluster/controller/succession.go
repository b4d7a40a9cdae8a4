package controller

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
)

// A succession says which replicas can take over from a leader that has been told of a handover. keeps I16
type succession struct {
	order  []int32 // the replicas, by how many of those records they have shown
	behind []int32 // those that have not shown all of them
}

// hasSuccessor reports whether a replica that is not avoided has shown all acknowledged records.
func (s succession) hasSuccessor(avoided []int32) bool {
	return len(excluding(s.order, slices.Concat(s.behind, avoided))) > 0
}

// successions has those of the handovers in progress.
type successions struct {
	mu  lock.Mutex
	all []*map[kmeta.TopicIDPartition]succession // by operation, because two can hand over the same partition
}

// newSuccession ranks the replicas of a partition whose leader has acknowledged the offsets below needed.
func newSuccession(h handover, ends logEnds, needed int64) succession {
	reached := func(id int32) int64 { return min(max(ends.of(h.topic, h.number, id), 0), needed) }
	s := succession{order: append([]int32{h.successor}, h.Replicas...)}
	slices.SortStableFunc(s.order, func(a, b int32) int { return cmp.Compare(reached(b), reached(a)) })
	for _, id := range s.order {
		if reached(id) < needed {
			s.behind = append(s.behind, id)
		}
	}
	return s
}

// begin makes elections follow the successions of some handovers, until end is called.
func (ss *successions) begin(handovers []handover, ends, needed logEnds) (end func()) {
	own := map[kmeta.TopicIDPartition]succession{}
	for _, h := range handovers {
		own[h.id()] = newSuccession(h, ends, needed[h.replica(h.Leader)])
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	ss.all = append(ss.all, &own)
	return func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		at := slices.Index(ss.all, &own)
		ss.all = slices.Delete(ss.all, at, at+1)
	}
}

// of returns the latest succession of a partition, or the zero one.
func (ss *successions) of(id kmeta.TopicIDPartition) succession {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, ofOperation := range slices.Backward(ss.all) {
		if s, found := (*ofOperation)[id]; found {
			return s
		}
	}
	return succession{}
}
