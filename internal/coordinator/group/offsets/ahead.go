package offsets

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/quire-log/quire/internal/kmeta"
)

// An Ahead does what a replay needs no Store for: it takes commits apart, and tells which of them have the names of one that came before.
// So one goroutine may read a log and another replay it, and each has about half of the work. It belongs to the one that reads.
//
// Names are told apart by their bytes: there are places for them, by a hash, and names that find theirs taken put others out.
// The Store has the same places, and in each the offsets that the names stand for.
type Ahead struct {
	seed   maphash.Seed
	places []aheadPlace // a power of two of them, two at least
}

// An aheadPlace has what is common to the commits of a group on a topic.
type aheadPlace struct {
	names []byte // a key's bytes before the partition's number
	id    kmeta.UUID
}

const (
	// aheadPlaces bounds the groups' topics that an Ahead knows at a time.
	aheadPlaces = 1 << 14
	// aheadNamesMax bounds the bytes that a place has for names; longer ones are replayed as they are.
	aheadNamesMax = 128
)

// NewAhead returns one for the records of one load.
func NewAhead() *Ahead { return NewSmallAhead(aheadPlaces) }

// NewSmallAhead returns one with fewer places: a power of two, at least 2. Tests use it to provoke collisions.
func NewSmallAhead(places int) *Ahead {
	return &Ahead{seed: maphash.MakeSeed(), places: make([]aheadPlace, min(places, aheadPlaces))}
}

// A Prepared is a record as an Ahead leaves it.
type Prepared struct {
	offset, commitMs, at   int64
	leaderEpoch, partition int32
	place                  uint16
	noteSize               uint8
	kind                   preparedKind
}

type preparedKind uint8

const (
	preparedNot   preparedKind = iota // it is to be replayed as it is
	preparedFirst                     // and its place is for its names
	preparedKnown                     // all is here but the names, which are those of its place, and the note
)

// Prepare prepares a record that no transaction is around, after all records before it.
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
		offset: c.offset, commitMs: c.commitMs, at: offset, leaderEpoch: c.leaderEpoch, partition: int32(binary.BigEndian.Uint32(key[names:])),
		place: p.place, noteSize: uint8(len(note)), kind: preparedKnown,
	}
}

// place returns the place of names, and whether they were there. They may be in two places, so that few put each other out in turn.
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

// Noted tells whether the record's value is needed even if all else is known.
func (p *Prepared) Noted() bool { return p.noteSize > 0 }

// A place is what a Store has in a place of an Ahead.
type place struct {
	topic *topicOffsets // nil, or without partitions: nothing
	id    kmeta.UUID
}

// ReplayPrepared is Replay of a record of which all is known, and of which the value is given only if it is Noted. false: it needs
// Replay and Learn.
func (s *Store) ReplayPrepared(p *Prepared, value []byte) bool {
	if p.kind != preparedKnown || int(p.place) >= len(s.places) {
		return false
	}
	at := &s.places[p.place]
	t := at.topic
	if t == nil || t.n == 0 { // a tombstone came between: these are no offsets of the group any more
		return false
	}
	if p.noteSize == 0 && at.id == t.id { // what most are, without the ways that put has for others
		k := t.find(p.partition)
		if k == nil {
			k = t.add(p.partition)
		}
		if !k.noted {
			k.offset, k.commitMs, k.at, k.leaderEpoch, k.there = p.offset, p.commitMs, p.at, p.leaderEpoch, true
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
