package assignment

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A Set holds partitions by topic, each with the epoch at which its member got it, or 0 where no epoch applies. No topic is
// empty. It is immutable. Each member has several, so a Set takes two allocations and no maps.
type Set []Topic // by id

// A Topic is one topic of a Set.
type Topic struct {
	ID         kmeta.UUID
	Partitions []Partition // by number
}

// A Partition is one partition of a Topic.
type Partition struct{ Number, Epoch int32 }

// A Builder collects the partitions of a Set in any order. Of duplicates, the last counts.
type Builder []gatheredPartition

type gatheredPartition struct {
	ID kmeta.UUID
	Partition
}

// Add adds a partition.
func (g *Builder) Add(topic kmeta.UUID, partition, epoch int32) {
	*g = append(*g, gatheredPartition{topic, Partition{partition, epoch}})
}

// Set sorts the partitions. g must not be used afterwards.
func (g Builder) Set() Set {
	if len(g) == 0 {
		return Set{}
	}
	order := func(a, b gatheredPartition) int {
		return cmp.Or(bytes.Compare(a.ID[:], b.ID[:]), cmp.Compare(a.Number, b.Number))
	}
	if !slices.IsSortedFunc(g, order) {
		slices.SortStableFunc(g, order)
	}
	topics := 1
	for i := range g[1:] {
		if g[i].ID != g[i+1].ID {
			topics++
		}
	}
	p := make(Set, 0, topics)
	all := make([]Partition, 0, len(g))
	for _, one := range g {
		last := len(p) - 1
		switch {
		case last < 0 || p[last].ID != one.ID:
			p = append(p, Topic{one.ID, all[len(all):]})
		case all[len(all)-1].Number == one.Number:
			all[len(all)-1] = one.Partition
			continue
		}
		all = append(all, one.Partition)
		t := &p[len(p)-1]
		t.Partitions = t.Partitions[:len(t.Partitions)+1]
	}
	if invariants.Enabled {
		p.checkOrder()
	}
	return p
}

func (p Set) checkOrder() {
	for i, t := range p {
		ordered := len(t.Partitions) > 0 && (i == 0 || bytes.Compare(p[i-1].ID[:], t.ID[:]) < 0)
		for j := 1; j < len(t.Partitions); j++ {
			ordered = ordered && t.Partitions[j-1].Number < t.Partitions[j].Number
		}
		if !ordered {
			invariants.Fail("assignment I1: %v is not in order", p)
		}
	}
}

// Of returns the partitions of a topic.
func (p Set) Of(topic kmeta.UUID) []Partition {
	i, ok := slices.BinarySearchFunc(p, topic, func(t Topic, topic kmeta.UUID) int { return bytes.Compare(t.ID[:], topic[:]) })
	if !ok {
		return nil
	}
	return p[i].Partitions
}

// Since returns the epoch of a partition, or false if the set lacks it.
func (p Set) Since(topic kmeta.UUID, partition int32) (epoch int32, ok bool) {
	parts := p.Of(topic)
	i, ok := slices.BinarySearchFunc(parts, partition, func(e Partition, partition int32) int { return cmp.Compare(e.Number, partition) })
	if !ok {
		return 0, false
	}
	return parts[i].Epoch, true
}

// Has reports whether a partition is in the set.
func (p Set) Has(topic kmeta.UUID, partition int32) bool {
	_, ok := p.Since(topic, partition)
	return ok
}

// Each visits the partitions in order of topic id and number, until yield returns false.
func (p Set) Each(yield func(topic kmeta.UUID, partition, epoch int32) bool) {
	for _, t := range p {
		for _, e := range t.Partitions {
			if !yield(t.ID, e.Number, e.Epoch) {
				return
			}
		}
	}
}

// Numbers returns the topic's partition numbers, in order.
func (t Topic) Numbers() []int32 {
	out := make([]int32, len(t.Partitions))
	for i, e := range t.Partitions {
		out[i] = e.Number
	}
	return out
}

// Within reports whether p is a subset of q.
func (p Set) Within(q Set) bool {
	within := true
	p.Each(func(topic kmeta.UUID, partition, _ int32) bool {
		within = q.Has(topic, partition)
		return within
	})
	return within
}

// Same reports whether both sets have the same partitions, ignoring epochs.
func (p Set) Same(q Set) bool {
	return slices.EqualFunc(p, q, func(a, b Topic) bool {
		return a.ID == b.ID && slices.EqualFunc(a.Partitions, b.Partitions, func(a, b Partition) bool { return a.Number == b.Number })
	})
}

// Touches reports whether p and q have a partition in common.
func (p Set) Touches(q Set) bool {
	touches := false
	p.Each(func(topic kmeta.UUID, partition, _ int32) bool {
		touches = q.Has(topic, partition)
		return !touches
	})
	return touches
}

// Target returns the set in the form of a target assignment record.
func (p Set) Target() (out []kmeta.TopicPartitions) {
	for _, t := range p {
		out = append(out, kmeta.TopicPartitions{TopicID: t.ID, Partitions: t.Numbers()})
	}
	return out
}

// FromTarget is the reverse of Target.
func FromTarget(in []kmeta.TopicPartitions) Set {
	var g Builder
	for _, t := range in {
		for _, partition := range t.Partitions {
			g.Add(t.TopicID, partition, 0)
		}
	}
	return g.Set()
}

// Where returns the partitions that keep accepts.
func (p Set) Where(keep func(topic kmeta.UUID, partition int32) bool) Set {
	var g Builder
	p.Each(func(topic kmeta.UUID, partition, epoch int32) bool {
		if keep(topic, partition) {
			g.Add(topic, partition, epoch)
		}
		return true
	})
	return g.Set()
}

// AtEpoch returns the same partitions, all with one epoch.
func (p Set) AtEpoch(epoch int32) Set {
	var g Builder
	p.Each(func(topic kmeta.UUID, partition, _ int32) bool {
		g.Add(topic, partition, epoch)
		return true
	})
	return g.Set()
}

// Without returns the partitions of p that q lacks.
func (p Set) Without(q Set) Set {
	return p.Where(func(topic kmeta.UUID, partition int32) bool { return !q.Has(topic, partition) })
}

// Union returns the partitions of all sets.
func Union(sets ...Set) Set {
	var g Builder
	for _, p := range sets {
		p.Each(func(topic kmeta.UUID, partition, epoch int32) bool {
			g.Add(topic, partition, epoch)
			return true
		})
	}
	return g.Set()
}

// All returns all partitions of the topics.
func All(topics []*metadata.Topic) Set {
	var g Builder
	for _, t := range topics {
		for p := range t.Partitions {
			g.Add(t.ID, int32(p), 0)
		}
	}
	return g.Set()
}

// Describe returns the set with topic names, and leaves out deleted topics.
func (p Set) Describe(image *metadata.Image) kmsg.Assignment {
	a := kmsg.Assignment{TopicPartitions: []kmsg.AssignmentTopicPartition{}}
	for _, tp := range p {
		if t := image.TopicByID(tp.ID); t != nil {
			a.TopicPartitions = append(a.TopicPartitions,
				kmsg.AssignmentTopicPartition{TopicID: tp.ID, Topic: t.Name, Partitions: tp.Numbers()})
		}
	}
	return a
}
