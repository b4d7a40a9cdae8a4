package cleaner

import (
	"crypto/rand"
	"encoding/binary"
	"math/bits"

	"github.com/dchest/siphash"
)

// An offsetMap maps each key of a log's dirty section to its last offset. It stores a 128-bit hash instead of the key,
// in a table with linear probing:
//
//	0                  16                 24
//	+------------------+------------------+
//	| hash of the key  | last offset + 1  |   one slot; all zeros if free
//	+------------------+------------------+
//
// Kafka uses MD5, for which colliding keys can be constructed. This map uses SipHash with a new secret for each
// cleaning. No hash is stored on disk, so the choice does not affect compatibility.
type offsetMap struct {
	key    sipKey
	slots  []mapSlot
	limit  int // capacity in keys
	size   int // keys in it
	latest Offset
}

type mapSlot struct {
	lo, hi uint64
	next   Offset
}

// mapSlotSize is the memory that a slot takes.
const mapSlotSize = 24

// reset empties the map, and sizes it for at most records keys within memory bytes. It reuses the slots.
func (m *offsetMap) reset(memory int64, loadFactor float64, records int64) {
	if loadFactor <= 0 || loadFactor > 1 {
		loadFactor = 0.9
	}
	slotsMax := max(memory/mapSlotSize, 2)
	want := slotsMax
	if records < int64(float64(slotsMax)*loadFactor) {
		want = min(slotsMax, int64(float64(records)/loadFactor)+2)
	}
	if int64(cap(m.slots)) < want {
		m.slots = make([]mapSlot, want)
	} else {
		m.slots = m.slots[:want]
		clear(m.slots)
	}
	// One slot stays free, so that every probe ends.
	m.limit = max(1, min(int(float64(want)*loadFactor), int(want)-1))
	m.size, m.latest = 0, -1
	var secret [16]byte
	_, _ = rand.Read(secret[:]) // it never fails
	m.key = sipKey{binary.LittleEndian.Uint64(secret[:]), binary.LittleEndian.Uint64(secret[8:])}
}

// A hashedKey is a record's key hash and offset.
type hashedKey struct {
	lo, hi uint64 // the key's hash
	offset Offset
	kind   keyKind
}

type keyKind uint8

const (
	withValue keyKind = iota
	tombstone
	withoutKey
)

// hashed hashes a record's key. It may run concurrently with put.
func (m *offsetMap) hashed(key []byte, offset Offset, isTombstone bool) hashedKey {
	k := hashedKey{offset: offset}
	switch {
	case key == nil:
		k.kind = withoutKey
		return k
	case isTombstone:
		k.kind = tombstone
	}
	k.lo, k.hi = m.key.hash(key)
	return k
}

// home returns the slot at which the probe for a key starts.
func (m *offsetMap) home(lo uint64) uint64 {
	at, _ := bits.Mul64(lo, uint64(len(m.slots)))
	return at
}

// prefetchKeys is how many keys are looked up together, so that their cache misses overlap.
const prefetchKeys = 16

// prefetch loads the keys' first slots into the CPU cache. The result only keeps the compiler from removing the reads.
func (m *offsetMap) prefetch(keys []hashedKey) (sum Offset) {
	for i := range keys {
		sum += m.slots[m.home(keys[i].lo)].next
	}
	return sum
}

// find returns the key's slot, or the free one where it belongs.
func (m *offsetMap) find(lo, hi uint64) *mapSlot {
	for at := m.home(lo); ; {
		s := &m.slots[at]
		if s.next == 0 || s.lo == lo && s.hi == hi {
			return s
		}
		if at++; at == uint64(len(m.slots)) {
			at = 0
		}
	}
}

// put stores a key's offset and returns its previous one, or -1. It reports false if the key is new and the map is
// full.
func (m *offsetMap) put(k *hashedKey) (before Offset, ok bool) {
	s := m.find(k.lo, k.hi)
	before = s.next - 1
	if s.next == 0 {
		if m.size >= m.limit {
			return -1, false
		}
		m.size++
		s.lo, s.hi = k.lo, k.hi
	}
	s.next = k.offset + 1
	return before, true
}

// get returns the last offset of a key, -1 if it is not in the map.
func (m *offsetMap) get(k *hashedKey) Offset { return m.find(k.lo, k.hi).next - 1 }

// A sipKey is the secret key of a 128-bit SipHash-2-4.
type sipKey struct{ k0, k1 uint64 }

func (k sipKey) hash(p []byte) (lo, hi uint64) { return siphash.Hash128(k.k0, k.k1, p) }
