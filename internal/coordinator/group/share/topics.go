package share

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// topicStates tracks which partitions of a share group have state in the share coordinator. Each change there has three steps:
// the intent is recorded here, the caller asks the share coordinator, and the outcome is recorded here. Only initialized
// partitions are assigned. The slices are never changed in place.
type topicStates struct {
	initializing, initialized assignment.Set
	deleting                  []kmeta.UUID
}

// A Partition names a partition that a share group consumes.
type Partition struct {
	TopicID   kmeta.UUID
	Partition int32
}

// Work is what the caller must ask of the share coordinator.
type Work struct {
	core.Refusal
	StateEpoch int32
	Partitions []Partition
	// Known are the partitions that have state already. Only Uninitialized sets it.
	Known assignment.Set
}

func list(p assignment.Set) (out []Partition) {
	for _, t := range p {
		for _, e := range t.Partitions {
			out = append(out, Partition{t.ID, e.Number})
		}
	}
	return out
}

func listed(list []Partition) assignment.Set {
	var g assignment.Builder
	for _, p := range list {
		g.Add(p.TopicID, p.Partition, 0)
	}
	return g.Set()
}

func topicStatesOf(v *kmeta.ShareGroupStatePartitionMetadataValue) (t topicStates) {
	if v == nil {
		return t
	}
	read := func(topics []kmeta.SharePartitions) assignment.Set {
		var g assignment.Builder
		for _, t := range topics {
			for _, p := range t.Partitions {
				g.Add(t.TopicID, p, 0)
			}
		}
		return g.Set()
	}
	t.initializing, t.initialized = read(v.InitializingTopics), read(v.InitializedTopics)
	for _, d := range v.DeletingTopics {
		t.deleting = append(t.deleting, d.TopicID)
	}
	return t
}

// topicsRecord encodes t without the topics that no longer exist.
func (g *Group) topicsRecord(t topicStates) core.Record {
	image := g.s.Image()
	named := func(p assignment.Set) (out []kmeta.SharePartitions) {
		for _, t := range p.Describe(image).TopicPartitions {
			out = append(out, kmeta.SharePartitions{TopicID: t.TopicID, TopicName: t.Topic, Partitions: t.Partitions})
		}
		return out
	}
	v := &kmeta.ShareGroupStatePartitionMetadataValue{InitializingTopics: named(t.initializing), InitializedTopics: named(t.initialized)}
	for _, id := range t.deleting {
		if topic := image.TopicByID(id); topic != nil {
			v.DeletingTopics = append(v.DeletingTopics, kmeta.DeletedShareTopic{TopicID: id, TopicName: topic.Name})
		}
	}
	return core.NewRecord(&kmeta.ShareGroupStatePartitionMetadataKey{GroupID: g.name}, v, 0)
}

func (g *Group) pruneTopics(time.Time) core.Effect {
	return core.Effect{Records: []core.Record{g.topicsRecord(g.topics)}}
}

func (t topicStates) has(id kmeta.UUID) bool {
	return t.initializing.Of(id) != nil || t.initialized.Of(id) != nil || slices.Contains(t.deleting, id)
}

func (t topicStates) withoutDeleting(p assignment.Set) topicStates {
	t.deleting = slices.DeleteFunc(slices.Clone(t.deleting), func(id kmeta.UUID) bool { return p.Of(id) != nil })
	return t
}

func (t topicStates) withInitializing(p assignment.Set) topicStates {
	t.initializing = assignment.Union(t.initializing, p)
	return t.withoutDeleting(p)
}

// writeTopics records t and replies with the partitions to work on.
func (g *Group) writeTopics(t topicStates, work assignment.Set, reply func(Work)) core.Effect {
	epoch := g.epoch
	return core.Effect{Records: []core.Record{g.topicsRecord(t)}, Then: func(err error) {
		reply(Work{Refusal: core.Refusal{Code: core.CodeOf(err)}, StateEpoch: epoch, Partitions: list(work)})
	}}
}

func refuseWork(r core.Refusal, reply func(Work)) core.Effect {
	return core.Effect{Then: func(error) { reply(Work{Refusal: r}) }}
}

func (s *Groups) findEmpty(name string, create bool) (*Group, core.Refusal) {
	g, refused := s.find(name, create)
	if g != nil && len(g.members) > 0 {
		return nil, core.Refuse(kerr.NonEmptyGroup.Code, "The group is not empty.")
	}
	return g, refused
}

// existing lists those of p whose topics exist.
func (s *Groups) existing(p assignment.Set) []Partition {
	image := s.Image()
	return list(p.Where(func(topic kmeta.UUID, _ int32) bool { return image.TopicByID(topic) != nil }))
}

// Partitions returns the initialized partitions of a share group, and nothing for any other name.
func (s *Groups) Partitions(name string) []Partition {
	if g := s.live(name); g != nil {
		return s.existing(g.topics.initialized)
	}
	return nil
}

// Uninitialized returns the partitions that wait for their first state. EndInitialize follows.
func (s *Groups) Uninitialized(name string) Work {
	g, refused := s.find(name, false)
	if g == nil {
		return Work{Refusal: refused}
	}
	return Work{
		StateEpoch: g.epoch, Partitions: s.existing(g.topics.initializing.Without(g.topics.initialized)),
		Known: g.topics.initialized,
	}
}

// BeginAlter starts to set start offsets of an empty share group, which it creates if needed. EndInitialize follows.
func (s *Groups) BeginAlter(name string, list []Partition, reply func(Work)) core.Effect {
	g, refused := s.findEmpty(name, true)
	if g == nil || len(list) == 0 {
		return refuseWork(refused, reply)
	}
	p := listed(list)
	return g.writeTopics(g.topics.withInitializing(p), p, reply)
}

// EndInitialize records that the share coordinator has state for the partitions.
func (s *Groups) EndInitialize(name string, done []Partition, reply func(Work)) core.Effect {
	g, refused := s.find(name, false)
	if g == nil {
		return refuseWork(refused, reply)
	}
	t, p := g.topics, listed(done)
	t.initializing, t.initialized = t.initializing.Without(p), assignment.Union(t.initialized, p)
	return g.writeTopics(t, nil, reply)
}

// BeginDelete starts to delete an empty share group's state for the chosen topics. EndDelete or DeleteGroup follows.
func (s *Groups) BeginDelete(name string, chosen func(topic string) bool, reply func(Work)) core.Effect {
	g, refused := s.findEmpty(name, false)
	if g == nil {
		return refuseWork(refused, reply)
	}
	var topics []*metadata.Topic
	for t := range s.Image().Topics() {
		if g.topics.has(t.ID) && chosen(t.Name) {
			topics = append(topics, t)
		}
	}
	p := assignment.All(topics)
	t := g.topics.withoutDeleting(p)
	t.initializing, t.initialized = t.initializing.Without(p), t.initialized.Without(p)
	for _, topic := range topics {
		t.deleting = append(t.deleting, topic.ID)
	}
	return g.writeTopics(t, p, reply)
}

// EndDelete records that the share coordinator has no state left for the topics of the partitions.
func (s *Groups) EndDelete(name string, done []Partition, reply func(Work)) core.Effect {
	g, refused := s.find(name, false)
	if g == nil {
		return refuseWork(refused, reply)
	}
	return g.writeTopics(g.topics.withoutDeleting(listed(done)), nil, reply)
}
