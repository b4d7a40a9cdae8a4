package offsets

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/quire-log/quire/internal/kmeta"
)

// An Ahead does the part of a replay that needs no Store: it decodes offset commits, and recognizes those with the same group and
// topic as an earlier one. One goroutine can then read a log while another replays it, each with about half of the work.
// The Ahead belongs to the reading goroutine.
//
// The names (the key bytes of group and topic) are cached in a hash table, whose slots are called places. A collision evicts the
// older names. The Store has a table with the same indexes, which points to the offsets of each group and topic.
type Ahead struct {
	seed   maphash.Seed
	places []aheadPlace // the length is a power of two, and at least 2
}

// An aheadPlace holds what the commits of one group for one topic have in common.
type aheadPlace struct {
	names []byte // a key's bytes before the partition's number
	id    kmeta.UUID
}

const (
	// aheadPlaces bounds the pairs of group and topic that an Ahead caches.
	aheadPlaces = 1 << 14
	// aheadNamesMax bounds the length of cached names. Records with longer ones are replayed without preparation.
	aheadNamesMax = 128
)

// NewAhead returns an Ahead for one load.
func NewAhead() *Ahead { return NewSmallAhead(aheadPlaces) }

// NewSmallAhead returns an Ahead with fewer places: a power of two, at least 2. Tests use it to provoke collisions.
func NewSmallAhead(places int) *Ahead {
	return &Ahead{seed: maphash.MakeSeed(), places: make([]aheadPlace, min(places, aheadPlaces))}
}

// A Prepared is a record that an Ahead has decoded.
type Prepared struct {
	offset, commitMs, at   int64
	leaderEpoch, partition int32
	place                  uint16
	noteSize               uint8
	kind                   preparedKind
}

type preparedKind uint8

const (
	preparedNot   preparedKind = iota // the record needs a normal replay
	preparedFirst                     // the record needs a normal replay, and its names have just been given a place
	preparedKnown                     // the record is decoded, except for its metadata string; its names are those of its place
)

// Prepare decodes a non-transactional record into p. Records must be passed in log order.
func (a *Ahead) Prepare(p *Prepared, key, value []byte, offset int64) {
	p.kind = preparedNot
	names := len(key) - 4
	if names < 2 || names > aheadNamesMax || binary.BigEndian.Uint16(key) != offsetCommitType {
		return
	}
	var c committed
	note, ok := c.read(offsetCommitType, value)
	if !ok {
		return
	}
	var known bool
	if p.place, known = a.place(key[:names], &c.topicID); !known {
		p.kind = preparedFirst
		return
	}
	*p = Prepared{
		offset: c.offset, commitMs: c.commitMs, at: offset, leaderEpoch: c.leaderEpoch,
		partition: int32(binary.BigEndian.Uint32(key[names:])),
		place:     p.place, noteSize: uint8(len(note)), kind: preparedKnown,
	}
}

// place returns the place of names, and whether they were cached already. Names have two possible places, so that two which
// collide do not keep evicting each other.
func (a *Ahead) place(names []byte, id *kmeta.UUID) (place uint16, known bool) {
	first := uint16(maphash.Bytes(a.seed, names)) & uint16(len(a.places)-1)
	second := first ^ 1
	at := &a.places[first]
	if at.id == *id && string(at.names) == string(names) {
		return first, true
	}
	other := &a.places[second]
	if other.id == *id && string(other.names) == string(names) {
		return second, true
	}
	place = first
	if len(at.names) > 0 && len(other.names) == 0 {
		place, at = second, other
	}
	at.id, at.names = *id, append(at.names[:0], names...)
	return place, false
}

// Noted reports whether the commit has a metadata string, which ReplayPrepared must read from the record's value.
func (p *Prepared) Noted() bool { return p.noteSize > 0 }

// A place is the Store's entry for a place of an Ahead.
type place struct {
	topic *topicOffsets // the place is unused if this is nil or has no partitions
	id    kmeta.UUID
}

// ReplayPrepared replays a record that an Ahead has decoded. value is needed only if p is Noted. If it returns false, the caller
// must call Replay and then Learn.
func (s *Store) ReplayPrepared(p *Prepared, value []byte) bool {
	if p.kind != preparedKnown || int(p.place) >= len(s.places) {
		return false
	}
	at := &s.places[p.place]
	t := at.topic
	if t == nil || t.n == 0 { // a tombstone has removed these offsets from the group meanwhile
		return false
	}
	if p.noteSize == 0 && at.id == t.id { // the common case, which needs none of put's special cases
		k := t.find(p.partition)
		if k == nil {
			k = t.add(p.partition)
		}
		if !k.noted {
			k.heldSeconds = k.heldAfter(p.offset, p.commitMs)
			k.offset = p.offset
			k.commitMs = p.commitMs
			k.at = p.at
			k.leaderEpoch = p.leaderEpoch
			k.there = true
			return true
		}
	}
	c := committed{offset: p.offset, leaderEpoch: p.leaderEpoch, commitMs: p.commitMs, expireMs: -1, topicID: at.id, at: p.at}
	var note []byte
	if p.noteSize > 0 {
		note = value[commitNoteAt : commitNoteAt+int(p.noteSize)]
	}
	t.put(p.partition, &c, note)
	return true
}

// Learn follows the replay of a record for which ReplayPrepared was false. g is the group that a commit went to, or nil if it failed.
func (s *Store) Learn(p *Prepared, key []byte, g *Group) {
	if p.kind == preparedNot {
		return
	}
	if s.places == nil {
		s.places = make([]place, aheadPlaces)
	}
	at := &s.places[p.place]
	*at = place{}
	if g != nil {
		t, partition := g.recent, int32(binary.BigEndian.Uint32(key[len(key)-4:]))
		*at = place{t, t.committed(partition, t.find(partition)).topicID}
	}
}
