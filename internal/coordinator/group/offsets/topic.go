package offsets

import (
	"maps"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
)

// topicOffsets are a group's offsets for one topic. Most partitions have only an offset and a commit time. A broker may have
// millions of them, so each takes 32 bytes without a pointer. The topic id is stored once, and anything else goes into a note.
type topicOffsets struct {
	topic *topicName
	id    kmeta.UUID // the topic id of the first commit; a partition with another one has it in its note

	// Most groups commit all partitions, so low is indexed by partition number. A partition whose number is large compared with
	// the number of committed partitions is in high.
	low   []kept
	notes []note // indexed like low; may be shorter, or nil if no partition has a note
	high  map[int32]*far
	n     int

	commits commitTimes
}

// A topicName is shared by the offsets of all groups for one topic.
type topicName struct {
	name    string
	most    int                 // the greatest length of low in any group
	holders map[*Group]struct{} // the groups with committed or pending offsets of the topic; never empty
}

// kept is the fixed-size part of a committed offset.
type kept struct {
	offset      int64
	commitMs    int64
	at          int64 // the offset of its record in __consumer_offsets
	leaderEpoch int32
	there       bool   // false if the partition has no offset in this slot
	noted       bool   // the partition has a note
	heldSeconds uint16 // for how long the offset had had this value at commitMs; it stops at 18 hours
}

// heldAfter returns heldSeconds for a new commit. A consumer that is stuck keeps committing the same offset.
func (k *kept) heldAfter(offset, commitMs int64) uint16 {
	if k.commitMs == 0 || k.offset != offset {
		return 0
	}
	return uint16(min(int64(k.heldSeconds)+max(commitMs/1000-k.commitMs/1000, 0), math.MaxUint16))
}

// A note holds the fields of a committed offset that most commits leave at their defaults.
type note struct {
	metadata string
	expireMs int64 // -1: by the broker's retention
	topicID  kmeta.UUID
}

// far is an entry of high.
type far struct {
	kept
	note
}

// lowMin is the partition number below which a partition always goes into low.
const lowMin = 16

// manyMore bounds the capacity that low reserves in advance, per committed partition.
const manyMore = 16

// find returns the entry of a partition, or nil. The pointer is valid until the next add.
func (t *topicOffsets) find(partition int32) *kept {
	if uint(partition) < uint(len(t.low)) {
		if k := &t.low[partition]; k.there {
			return k
		}
	}
	if h := t.high[partition]; h != nil {
		return &h.kept
	}
	return nil
}

// note returns the note slot of an existing partition, or nil if notes has no slot for it yet.
func (t *topicOffsets) note(partition int32) *note {
	if uint(partition) < uint(len(t.low)) && t.low[partition].there {
		if int(partition) < len(t.notes) {
			return &t.notes[partition]
		}
		return nil
	}
	return &t.high[partition].note
}

// committed returns the complete offset of a partition whose entry is k.
func (t *topicOffsets) committed(partition int32, k *kept) committed {
	c := committed{offset: k.offset, leaderEpoch: k.leaderEpoch, commitMs: k.commitMs, expireMs: -1, topicID: t.id, at: k.at}
	if k.noted {
		n := t.note(partition)
		c.metadata = n.metadata
		c.expireMs = n.expireMs
		c.topicID = n.topicID
	}
	return c
}

// put stores a partition's offset. Its metadata is text, or c.metadata if text is nil. text may be a view of a buffer, and is
// copied only if it differs from the stored metadata.
func (t *topicOffsets) put(partition int32, c *committed, text []byte) {
	k := t.find(partition)
	if k == nil {
		if t.n == 0 {
			t.id = c.topicID
		}
		k = t.add(partition)
	}
	t.commits.note(c.commitMs)
	noted, held := k.noted, k.heldAfter(c.offset, c.commitMs)
	*k = kept{offset: c.offset, commitMs: c.commitMs, at: c.at, leaderEpoch: c.leaderEpoch, there: true, heldSeconds: held}
	if len(text) == 0 && c.metadata == "" && c.expireMs == -1 && c.topicID == t.id {
		if noted {
			*t.note(partition) = note{}
		}
		return
	}
	k.noted = true
	n := t.note(partition)
	if n == nil {
		t.notes = append(t.notes, make([]note, len(t.low)-len(t.notes))...)
		n = &t.notes[partition]
	}
	n.expireMs, n.topicID = c.expireMs, c.topicID
	switch {
	case text == nil:
		n.metadata = c.metadata
	case n.metadata != string(text):
		n.metadata = string(text)
	}
}

// add creates the entry of a partition that has none yet.
func (t *topicOffsets) add(partition int32) *kept {
	t.n++
	if partition < 0 || int(partition) >= max(len(t.low), 2*t.n, lowMin) {
		if t.high == nil {
			t.high = map[int32]*far{}
		}
		h := new(far)
		t.high[partition] = h
		return &h.kept
	}
	if need := int(partition) + 1; need > len(t.low) {
		if need > cap(t.low) {
			// A group that has committed several partitions will probably commit as many as other groups have.
			room := min(t.topic.most, manyMore*(t.n-1))
			t.low = slices.Grow(t.low, max(need, room)-len(t.low))
		}
		t.low = t.low[:need] // the new slots are zero, because low never shrinks
		t.topic.most = max(t.topic.most, need)
	}
	return &t.low[partition]
}

func (t *topicOffsets) remove(partition int32) {
	k := t.find(partition)
	if k == nil {
		return
	}
	t.n--
	if k.noted {
		*t.note(partition) = note{}
	}
	*k = kept{}
	delete(t.high, partition)
}

// hasOtherTopicID reports whether an offset may belong to a topic with another id. An offset without a topic id matches any.
func (t *topicOffsets) hasOtherTopicID(id kmeta.UUID) bool {
	differs := func(stored kmeta.UUID) bool { return stored != kmeta.UUID{} && stored != id }
	if differs(t.id) {
		return true
	}
	for i := range t.notes {
		if differs(t.notes[i].topicID) {
			return true
		}
	}
	for _, h := range t.high {
		if differs(h.topicID) {
			return true
		}
	}
	return false
}

// partitions returns the partitions that have an offset, in order.
func (t *topicOffsets) partitions() []int32 {
	all := make([]int32, 0, t.n)
	for i := range t.low {
		if t.low[i].there {
			all = append(all, int32(i))
		}
	}
	if len(t.high) == 0 {
		return all
	}
	all = slices.AppendSeq(all, maps.Keys(t.high))
	slices.Sort(all)
	return all
}

// bind gives the id of a deleted topic to the offsets that were committed without one, so that a recreated topic does not inherit them.
func (t *topicOffsets) bind(id kmeta.UUID) {
	for _, partition := range t.partitions() {
		if c := t.committed(partition, t.find(partition)); c.topicID == (kmeta.UUID{}) {
			c.topicID = id
			t.put(partition, &c, nil)
		}
	}
}
