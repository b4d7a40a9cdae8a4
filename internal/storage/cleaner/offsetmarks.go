package cleaner

import "math/bits"

// offsetMarks hold two bits for each offset of the dirty section. The first pass sets them:
//
//	dead   the record has no key, or a later record of the dirty section has the same key
//	tomb   the record is a tombstone
//
// With them, the second pass decides about a batch without decompressing it, and hashes no key again. An unmarked
// offset has a retained record, or none. Offsets beyond marksMax have no marks, so their keys are looked up in the map.
type offsetMarks struct {
	first      Offset
	n          Offset // offsets from first on that can be marked
	dead, tomb []uint64
}

// marksMax bounds the marked offsets. Each bitmap then takes 2 MiB.
const marksMax = 16 << 20

// reset clears the marks, and sizes them for the offsets [first, limit), up to marksMax.
func (m *offsetMarks) reset(first, limit Offset) {
	m.first, m.n = first, min(limit-first, marksMax)
	words := int(m.n+63) / 64
	for _, b := range [...]*[]uint64{&m.dead, &m.tomb} {
		if cap(*b) < words {
			*b = make([]uint64, words)
		} else {
			*b = (*b)[:words]
			clear(*b)
		}
	}
}

// covers reports whether all of [from, to] can be marked.
func (m *offsetMarks) covers(from, to Offset) bool {
	return from >= m.first && from <= to && to < m.first+m.n
}

func (m *offsetMarks) setDead(o Offset) { m.set(m.dead, o) }
func (m *offsetMarks) setTomb(o Offset) { m.set(m.tomb, o) }

func (m *offsetMarks) set(b []uint64, o Offset) {
	if i := uint64(o - m.first); i < uint64(m.n) {
		b[i/64] |= 1 << (i % 64)
	}
}

// isDead and isTomb require a covered offset.
func (m *offsetMarks) isDead(o Offset) bool { return m.has(m.dead, o) }
func (m *offsetMarks) isTomb(o Offset) bool { return m.has(m.tomb, o) }

func (m *offsetMarks) has(b []uint64, o Offset) bool {
	i := uint64(o - m.first)
	return b[i/64]&(1<<(i%64)) != 0
}

// tally counts the dead records and the live tombstones in [from, to], which must be covered.
func (m *offsetMarks) tally(from, to Offset) (dead, tombs int) {
	i, j := uint64(from-m.first), uint64(to-m.first)
	for w := i / 64; w <= j/64; w++ {
		mask := ^uint64(0)
		if w == i/64 {
			mask <<= i % 64
		}
		if w == j/64 {
			mask &= ^uint64(0) >> (63 - j%64)
		}
		dead += bits.OnesCount64(m.dead[w] & mask)
		tombs += bits.OnesCount64(m.tomb[w] &^ m.dead[w] & mask)
	}
	return dead, tombs
}
