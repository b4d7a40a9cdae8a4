package logfile

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
)

// SegmentList is the file that lists a log's closed segments. Kafka and older releases do not maintain it, so it must not outlive
// their start. They remove every file that ends in .cleaned, and with the highest offset in its name they remove no .swap file for it.
//
// It is big-endian: a header, an entry for each segment in ascending order, a trailer, and the inverted CRC-32 of all that.
//
//	header   version int8 (-1), partition int32, cleaned to int64
//	entry    base int64, end int64, size int64, health int8, CRC of the first batch uint32
//	trailer  2^63-2 int64, 2^63-1 int64, topic hash int64, -1 int8, flags uint32 (1: tiered)
//
// 0.6.0 wrote no trailer. It reads one as a Replacing entry that covers no file, and so ignores it.
// 0.5.0 wrote no header, and entries without the CRC. It takes a list of this format for a damaged one, and replaces it.
const SegmentList = "09223372036854775807.segments" + CleanedSuffix

// SpareList is a copy of the SegmentList, under a name that a cleanup of temporary files leaves alone. It counts only while the partition
// has limits in the metadata, which show that neither Kafka nor an older release has run since.
const SpareList = ".quire-segments"

// A List is the content of a SegmentList.
type List struct {
	Partition int32  // -1 if unknown
	CleanedTo Offset // the segments are compacted at most up to here
	Segments  []ListedSegment
	Topic     TopicHash // 0 if the list has no trailer
	// Tiered means that local retention may have deleted the segments before these, whatever the topic's settings are now.
	Tiered bool
}

// A TopicHash is 63 bits of a topic id. It is 0 for an unknown topic.
type TopicHash int64

// HashTopic returns the hash of a topic id.
func HashTopic(id kmeta.UUID) TopicHash {
	return TopicHash((binary.BigEndian.Uint64(id[:8]) ^ binary.BigEndian.Uint64(id[8:])) & math.MaxInt64)
}

// OfAnotherTopic reports whether the list is known to belong to a topic with another id.
func (l *List) OfAnotherTopic(id kmeta.UUID) bool {
	return l.Topic != 0 && id != (kmeta.UUID{}) && l.Topic != HashTopic(id)
}

// Equal takes nil for a list that does not exist. It compares the trailers only if both lists have one.
func (l *List) Equal(other *List) bool {
	if l == nil || other == nil {
		return l == other
	}
	if l.Topic != 0 && other.Topic != 0 && l.trailer() != other.trailer() {
		return false
	}
	return l.Partition == other.Partition && l.CleanedTo == other.CleanedTo && slices.Equal(l.Segments, other.Segments)
}

// listVersion is negative, because a list without a header begins with an offset.
const listVersion = -1

type listHeader struct {
	Version   int8
	Partition int32
	CleanedTo Offset
}

const (
	trailerBase = math.MaxInt64 - 1
	tieredFlag  = 1
)

// trailer returns the entry that has the bytes of the list's trailer.
func (l *List) trailer() ListedSegment {
	t := ListedSegment{Base: trailerBase, End: trailerBase + 1, Size: int64(l.Topic), Health: Replacing}
	if l.Tiered {
		t.FirstCRC = tieredFlag
	}
	return t
}

// A ListedSegment is a closed segment whose bytes were fsynced.
type ListedSegment struct {
	Base, End Offset // End is the base offset of the next segment
	Size      int64
	Health    Health
	FirstCRC  uint32 // 0 if unknown
}

// Health says what is known about a segment's bytes. It only rises, until the segment is replaced.
type Health int8

const (
	// Sound means that no damage was found.
	Sound Health = iota
	// Damaged means that some bytes are missing, unreadable or corrupt.
	Damaged
	// Skipped is Damaged, and the producer state was also derived without the damaged batches.
	Skipped
	// Unproven is Skipped, and even the valid batches may be the wrong ones. None is served.
	Unproven
)

// Replacing marks an entry that stands for whichever files have its offsets, while a compaction or a repair replaces them.
const Replacing Health = -1

// WriteSegmentList durably replaces a log's list. nil removes the file.
func WriteSegmentList(d *Dir, list *List) error {
	if list == nil {
		if err := d.Remove(SegmentList); err != nil {
			return err
		}
		return d.Sync()
	}
	b, err := list.encode()
	if err != nil {
		return err
	}
	return vfs.WriteFile(d.FS, d.Path(SegmentList), b)
}

// WriteSpareList does not fsync: a crash may cost the copy, but not the list.
func WriteSpareList(d *Dir, list *List) error {
	b, err := list.encode()
	if err != nil {
		return err
	}
	return d.Write(SpareList, b, false)
}

func (l *List) encode() ([]byte, error) {
	b := make([]byte, 0, (len(l.Segments)+2)*binary.Size(ListedSegment{}))
	b, err := binary.Append(b, binary.BigEndian, listHeader{listVersion, l.Partition, l.CleanedTo})
	for _, s := range append(slices.Clip(l.Segments), l.trailer()) { // each roll pays for this, so it avoids reflection
		b = binary.BigEndian.AppendUint64(b, uint64(s.Base))
		b = binary.BigEndian.AppendUint64(b, uint64(s.End))
		b = binary.BigEndian.AppendUint64(b, uint64(s.Size))
		b = binary.BigEndian.AppendUint32(append(b, byte(s.Health)), s.FirstCRC)
	}
	return binary.BigEndian.AppendUint32(b, ^crc32.ChecksumIEEE(b)), err
}

// parseSegmentList returns an error for which NeedsRebuild is true if the list is damaged.
func parseSegmentList(b []byte) (List, error) {
	n := len(b) - crc32.Size
	if n < 0 || binary.BigEndian.Uint32(b[n:]) != ^crc32.ChecksumIEEE(b[:n]) {
		return List{}, Malformed("%s has a wrong checksum", SegmentList)
	}
	entries, padded := b[:n], make([]byte, binary.Size(ListedSegment{}))
	list, entryBytes := List{Partition: -1, CleanedTo: math.MaxInt64}, len(padded)-crc32.Size
	var h listHeader
	if read, err := binary.Decode(entries, binary.BigEndian, &h); err == nil && h.Version == listVersion {
		list, entryBytes = List{Partition: h.Partition, CleanedTo: h.CleanedTo}, len(padded)
		entries = entries[read:]
	}
	next := Offset(0)
	for entry := range slices.Chunk(entries, entryBytes) {
		var s ListedSegment
		copy(padded, entry)
		if _, err := binary.Decode(padded, binary.BigEndian, &s); err != nil || len(entry) < entryBytes {
			return List{}, Malformed("%s ends inside an entry", SegmentList)
		}
		if s.Base < next || s.End <= s.Base || s.Size < 0 || s.Health < Replacing || s.Health > Unproven {
			return List{}, Malformed("%s has the invalid entry %+v", SegmentList, s)
		}
		next = s.End
		if s.Base == trailerBase {
			list.Topic, list.Tiered = TopicHash(s.Size), s.FirstCRC&tieredFlag != 0
		} else {
			list.Segments = append(list.Segments, s)
		}
	}
	return list, nil
}
