package offsets

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Config is the broker's settings for committed offsets.
type Config struct {
	MaxMetadataBytes int
	Retention        time.Duration
	CheckInterval    time.Duration
	// AgreedTime, if not nil, returns a time that another node has reached too. No offset expires by a later one.
	AgreedTime func() time.Time
}

// A Store holds the state that the offsets of all groups of a shard share.
type Store struct {
	*core.Env
	config *Config
	topics map[string]*topicName
	open   map[int64]map[*Group]struct{} // by producer id, the groups with offsets of its open transaction
	places []place                       // while loading with an Ahead
}

// NewStore reads c at each event, so the caller may change it in between.
func NewStore(env *core.Env, c *Config) *Store {
	return &Store{Env: env, config: c, topics: map[string]*topicName{}, open: map[int64]map[*Group]struct{}{}}
}

// Loaded frees the memory that only a load needs.
func (s *Store) Loaded() { s.places = nil }

// OpenTransactions is the number of producers that have pending offsets.
func (s *Store) OpenTransactions() int { return len(s.open) }

// A Group is the offsets of one group id. It must not be copied once a record was replayed into it.
type Group struct {
	s       *Store
	name    string
	offsets table
	recent  *topicOffsets   // the topic of the last replayed record, or nil
	pending map[int64]table // of open transactions, by producer id
}

// NewGroup returns a group without offsets.
func (s *Store) NewGroup(name string) Group { return Group{s: s, name: name, offsets: table{}} }

// Name is the group id.
func (g *Group) Name() string { return g.name }

// Empty reports whether the group has neither committed nor pending offsets.
func (g *Group) Empty() bool { return len(g.offsets) == 0 && len(g.pending) == 0 }

// unstable reports whether an open transaction has a pending offset for the partition.
func (g *Group) unstable(topic string, partition int32) bool {
	for _, p := range g.pending {
		if c, ok := p.get(topic, partition); ok && !orphaned(g.s.Image(), topic, &c) {
			return true
		}
	}
	return false
}

// hold returns the topicName that all groups of the shard share for a topic, and makes g one of its holders.
func (g *Group) hold(name []byte) *topicName {
	t := g.s.topics[string(name)]
	if t == nil {
		t = &topicName{name: string(name), holders: map[*Group]struct{}{}}
		g.s.topics[t.name] = t
	}
	t.holders[g] = struct{}{}
	return t
}

// releaseIfUnused undoes hold once the group has no offset of a topic. The store forgets the name with its last holder.
func (g *Group) releaseIfUnused(name string) {
	for o := range g.allOffsets {
		if o[name] != nil {
			return
		}
	}
	if t := g.s.topics[name]; t != nil {
		delete(t.holders, g)
		if len(t.holders) == 0 {
			delete(g.s.topics, name)
		}
	}
}

// allOffsets yields the committed table, then those of each open transaction.
func (g *Group) allOffsets(yield func(table) bool) {
	if !yield(g.offsets) {
		return
	}
	for _, p := range g.pending {
		if !yield(p) {
			return
		}
	}
}

// orphaned reports whether an offset's topic was deleted or recreated.
func orphaned(image *metadata.Image, topic string, o *committed) bool {
	t := image.Topic(topic)
	return t == nil || (o.topicID != kmeta.UUID{} && o.topicID != t.ID)
}

// HasOrphans reports whether the group may have offsets of deleted or recreated topics.
func (g *Group) HasOrphans() bool {
	image := g.s.Image()
	for o := range g.allOffsets {
		for name, t := range o {
			topic := image.Topic(name)
			if topic == nil || t.hasOtherTopicID(topic.ID) {
				return true
			}
		}
	}
	return false
}

// TopicDeleted ties the offsets of a deleted topic to its id, and returns the groups that have any.
func (s *Store) TopicDeleted(t *metadata.Topic) (groups []string) {
	name := s.topics[t.Name]
	if name == nil {
		return nil
	}
	for g := range name.holders {
		groups = append(groups, g.name)
		for o := range g.allOffsets {
			if held := o[t.Name]; held != nil {
				held.bind(t.ID)
			}
		}
	}
	return groups
}

// BeyondEnd appends an event for each topic with offsets beyond the log end. logEnds returns the log end offsets of a topic's
// partitions, with -1 for unknown ones.
func (g *Group) BeyondEnd(events []core.Event, logEnds func(*metadata.Topic) []int64) []core.Event {
	for name, held := range g.offsets {
		topic := g.s.Image().Topic(name)
		if topic == nil || held.hasOtherTopicID(topic.ID) {
			continue
		}
		e := core.Event{Group: g.name, Kind: core.EventBeyondEnd, Topic: name}
		for partition, end := range logEnds(topic) {
			if k := held.find(int32(partition)); k != nil && end >= 0 && k.offset > end {
				e.Count++
				if e.Count == 1 {
					e.Cause = fmt.Sprintf("%s-%d: committed offset %d, log end offset %d", name, partition, k.offset, end)
				}
			}
		}
		if e.Count > 0 {
			events = append(events, e)
		}
	}
	return events
}

// Count returns how many topics and partitions have committed offsets, and the time of the last commit.
func (g *Group) Count() (topics, partitions int, lastCommitMs int64) {
	for _, t := range g.offsets {
		partitions += t.n
		for i := range t.low {
			lastCommitMs = max(lastCommitMs, t.low[i].commitMs)
		}
		for _, h := range t.high {
			lastCommitMs = max(lastCommitMs, h.commitMs)
		}
	}
	return len(g.offsets), partitions, lastCommitMs
}

// A Move says when a committed offset got its value. After a replay of a compacted log, that can be later than it was.
type Move struct {
	Topic        string
	Partition    int32
	Offset, AtMs int64
}

// Moves returns the last Move of each committed offset.
func (g *Group) Moves() (all []Move) {
	g.offsets.each(func(topic string, partition int32, c *committed) bool {
		held := int64(g.offsets[topic].find(partition).heldSeconds)
		all = append(all, Move{topic, partition, c.offset, c.commitMs - 1000*held})
		return true
	})
	return all
}

// Pending returns the partitions for which open transactions have offsets, as Moves without an offset or a time.
func (g *Group) Pending() (all []Move) {
	for _, p := range g.pending {
		p.each(func(topic string, partition int32, _ *committed) bool {
			all = append(all, Move{Topic: topic, Partition: partition})
			return true
		})
	}
	return all
}

// Rhythms says for each topic how often the group commits.
func (g *Group) Rhythms() map[string]Rhythm {
	all := make(map[string]Rhythm, len(g.offsets))
	for name, t := range g.offsets {
		all[name] = t.commits.rhythm()
	}
	return all
}
