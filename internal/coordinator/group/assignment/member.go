package assignment

import (
	"bytes"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A Member is the input of an assignor for one member.
type Member struct {
	ID, Instance string
	Topics       map[kmeta.UUID]*metadata.Topic // the topics that it subscribes to
	Previous     Set                            // its last target
}

// Subscribers returns the subscribed topics in the order of their ids, and the indexes of the members that subscribe to each.
func Subscribers(members []Member) (topics []*metadata.Topic, by map[kmeta.UUID][]int) {
	by = map[kmeta.UUID][]int{}
	all := map[kmeta.UUID]*metadata.Topic{}
	for i, m := range members {
		for id, t := range m.Topics {
			all[id] = t
			by[id] = append(by[id], i)
		}
	}
	for _, t := range all {
		topics = append(topics, t)
	}
	slices.SortFunc(topics, func(a, b *metadata.Topic) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return topics, by
}

// Targets returns what an assignor has given to each member, by member id.
func Targets(members []Member, given []Builder) map[string]Set {
	out := make(map[string]Set, len(members))
	for i, m := range members {
		out[m.ID] = given[i].Set()
	}
	return out
}
