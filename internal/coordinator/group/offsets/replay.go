package offsets

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// IsKey reports whether a record's key has the type of an offset commit.
func IsKey(key []byte) bool { return len(key) >= 2 && binary.BigEndian.Uint16(key) <= offsetCommitType }

// A Key is the key of an offset commit. Its names are views of the record, so that a replay does not allocate.
type Key struct {
	Group, topic []byte
	partition    int32
}

// Read parses a key for which IsKey is true:
//
//	int16 type 0 or 1 | int16 length, group | int16 length, topic | int32 partition
func (k *Key) Read(key []byte) error {
	name, rest, ok := plainString(key[2:])
	topic, rest, ok2 := plainString(rest)
	if !ok || !ok2 || len(rest) != 4 {
		_, err := kmeta.ReadKey(kmeta.OffsetsLog, key)
		return cmp.Or(err, errors.New("malformed offset commit key"))
	}
	k.Group = name
	k.topic = topic
	k.partition = int32(binary.BigEndian.Uint32(rest))
	return nil
}

// Replay applies an offset commit or its tombstone. k is the entry's key.
func (g *Group) Replay(k *Key, e *core.Entry) error {
	if e.Value == nil {
		g.forget(string(k.topic), k.partition)
		return nil
	}
	c := committed{leaderEpoch: -1, expireMs: -1, at: e.Offset}
	note, ok := c.read(e.Key[1], e.Value)
	if !ok {
		if err := c.readOther(e.Key[1], e.Value); err != nil {
			return err
		}
	}
	if e.Producer == nil {
		g.topic(k.topic).put(k.partition, &c, note)
		return nil
	}
	s, id := g.s, e.Producer.ID
	if g.pending == nil {
		g.pending = map[int64]table{}
	}
	if g.pending[id] == nil {
		g.pending[id] = table{}
	}
	g.pending[id].topic(g.hold(k.topic)).put(k.partition, &c, note)
	if s.open[id] == nil {
		s.open[id] = map[*Group]struct{}{}
	}
	s.open[id][g] = struct{}{}
	return nil
}

// topic returns the group's offsets of a topic, which most often is the one of the record before.
func (g *Group) topic(topic []byte) *topicOffsets {
	if t := g.recent; t != nil && t.topic.name == string(topic) {
		return t
	}
	t := g.offsets[string(topic)]
	if t == nil {
		t = g.offsets.topic(g.hold(topic))
	}
	g.recent = t
	return t
}

// commitNoteAt is the position of the metadata string in a value that read accepts.
const commitNoteAt = 2 + 8 + 4 + 1

// read decodes a value in the version that commits are normally written in, without allocating. It returns false for another
// version or a damaged value, which readOther handles.
//
//	int16 version 4 | int64 offset | int32 leader epoch | uvarint length + 1, metadata | int64 time |
//	tags: 00, or 01 00 10 and the topic's id
//
// note is the metadata string as a view of v, or nil if it is empty.
func (c *committed) read(kind byte, v []byte) (note []byte, ok bool) {
	const before, after, tag = commitNoteAt - 1, 8, 3
	if kind == 0 || len(v) < before+1+after+1 || binary.BigEndian.Uint16(v) != 4 {
		return nil, false
	}
	n := int(v[before])
	if n == 0 || n > 0x7f { // null, or so long that its length takes several bytes
		return nil, false
	}
	rest := v[before+1:]
	n--
	if len(rest) < n+after+1 {
		return nil, false
	}
	tail := rest[n+after:]
	switch {
	case len(tail) == 1 && tail[0] == 0:
	case len(tail) == tag+len(c.topicID) && tail[0] == 1 && tail[1] == 0 && tail[2] == byte(len(c.topicID)):
		copy(c.topicID[:], tail[tag:])
	default:
		return nil, false
	}
	c.offset, c.leaderEpoch = int64(binary.BigEndian.Uint64(v[2:])), int32(binary.BigEndian.Uint32(v[10:]))
	c.commitMs = int64(binary.BigEndian.Uint64(rest[n:]))
	if n == 0 {
		return nil, true
	}
	return rest[:n], true
}

// readOther reads a value of any version.
func (c *committed) readOther(kind byte, value []byte) error {
	if len(value) < 2 {
		return fmt.Errorf("offset of %d bytes, want a version", len(value))
	}
	version := int16(binary.BigEndian.Uint16(value))
	if kind == 0 {
		var v kmeta.LegacyOffsetCommitValue
		if err := v.ReadBody(value[2:], version); err != nil {
			return err
		}
		c.offset = v.Offset
		c.metadata = v.Metadata
		c.commitMs = v.CommitTimestamp
		return nil
	}
	var v kmeta.OffsetCommitValue
	if err := v.ReadBody(value[2:], version); err != nil {
		return err
	}
	c.offset = v.Offset
	c.leaderEpoch = v.LeaderEpoch
	c.metadata = v.Metadata
	c.commitMs = v.CommitTimestamp
	c.expireMs = v.ExpireTimestamp
	c.topicID = v.TopicID
	return nil
}

func plainString(src []byte) (s, rest []byte, ok bool) {
	if len(src) < 2 {
		return nil, nil, false
	}
	n := int(int16(binary.BigEndian.Uint16(src)))
	if n < 0 || n > len(src)-2 {
		return nil, nil, false
	}
	return src[2 : 2+n], src[2+n:], true
}

// forget applies an offset's tombstone, which also removes the partition's pending offsets in open transactions.
func (g *Group) forget(topic string, partition int32) {
	g.recent = nil
	g.offsets.remove(topic, partition)
	for id, p := range g.pending {
		p.remove(topic, partition)
		if len(p) == 0 {
			g.ended(id)
		}
	}
	g.releaseIfUnused(topic)
}

// ended removes the pending offsets of a producer's transaction from the group.
func (g *Group) ended(producerID int64) {
	topics := g.pending[producerID]
	delete(g.pending, producerID)
	for topic := range topics {
		g.releaseIfUnused(topic)
	}
	delete(g.s.open[producerID], g)
	if len(g.s.open[producerID]) == 0 {
		delete(g.s.open, producerID)
	}
}

// ReplayMarker ends a producer's transaction. On a commit its offsets take effect, unless newer ones were committed meanwhile.
// On an abort they are dropped. ended is called for each group that had any.
func (s *Store) ReplayMarker(producerID int64, commit bool, ended func(group string)) {
	for g := range maps.Clone(s.open[producerID]) {
		if commit {
			p := g.pending[producerID]
			p.each(func(topic string, partition int32, c *committed) bool {
				if have, ok := g.offsets.get(topic, partition); !ok || have.at < c.at {
					g.offsets.topic(p[topic].topic).put(partition, c, nil)
				}
				return true
			})
		}
		g.ended(producerID)
		ended(g.name)
	}
}
