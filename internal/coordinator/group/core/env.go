package core

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// An Env holds the metadata, timers and callbacks that the groups of one shard share.
type Env struct {
	Directory
	Image   func() *metadata.Image
	NewID   func() kmeta.UUID
	OnEvent func(Event)

	// TopicChanges counts the metadata changes of topics and partitions, and NameChanges those that created or deleted a topic.
	// A group compares them with the counts at which it derived something, so that a change need not visit it. Both begin at 1.
	TopicChanges, NameChanges uint64

	timers   timerHeap
	unloaded bool
}

// A Directory maps a shard's group ids to groups.
type Directory interface {
	// Find returns the group of an id, or nil. used is also true for an id that has only offsets.
	Find(name string) (g Group, used bool)
	// Set makes g the group of an id. A nil g removes the group and keeps its offsets.
	Set(name string, g Group)
	// Watch starts the expiry of an id that may be new.
	Watch(name string, now time.Time)
}

// Find returns the group of an id if it has type G.
func Find[G Group](d Directory, name string) G {
	g, _ := d.Find(name)
	found, _ := g.(G)
	return found
}

// Bounded is the broker's default for a group config, and the range that a group's own value is clamped to.
type Bounded struct{ Default, Min, Max time.Duration }

// Duration returns a group config in milliseconds, or the broker's default if the group has none.
func (s *Env) Duration(group, key string, b Bounded) time.Duration {
	v, ok := s.Image().Config(metadata.GroupResource, group, key)
	if !ok {
		return b.Default
	}
	ms, err := strconv.ParseInt(v, 10, 32)
	if err != nil {
		return b.Default
	}
	return min(max(time.Duration(ms)*time.Millisecond, b.Min), b.Max)
}

// MaxName bounds the strings in keys and non-flexible records. It leaves room for the suffix that turns a client or instance id
// into a member id.
const MaxName = kmeta.MaxPlainString - len("-00000000-0000-0000-0000-000000000000")

// Text returns the value of a nullable string, and "" for null.
func Text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// SameText compares nullable strings.
func SameText(a, b *string) bool { return (a == nil) == (b == nil) && Text(a) == Text(b) }

// TopicsHash hashes topics, given by name.
func TopicsHash(all map[string]*metadata.Topic) int64 {
	if len(all) == 0 {
		return 0
	}
	h := fnv.New64a()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := all[name]
		_, _ = h.Write(t.ID[:])
		_, _ = h.Write(binary.BigEndian.AppendUint32(append([]byte(name), 0), uint32(len(t.Partitions))))
	}
	return int64(h.Sum64())
}
