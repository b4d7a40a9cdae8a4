package logfile

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/quire-log/quire/internal/base/vfs"
)

// SegmentList is the file that lists a log's closed segments. Kafka and older releases do not maintain it, so it must not outlive
// their start. They remove every file that ends in .cleaned, and with the highest offset in its name they remove no .swap file for it.
//
// It has an entry of 25 bytes for each segment, ascending and big-endian, and then the inverted CRC-32 of all entries:
//
//	0      8      16     24       25
//	+------+------+------+--------+
//	| base | end  | size | health |
//	+------+------+------+--------+
const SegmentList = "09223372036854775807.segments" + CleanedSuffix

// A ListedSegment is a closed segment whose bytes were fsynced.
type ListedSegment struct {
	Base, End Offset // End is the base offset of the next segment
	Size      int64
	Health    Health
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
)

// WriteSegmentList durably replaces a log's list. A log without closed segments has no such file.
func WriteSegmentList(d *Dir, segments []ListedSegment) error {
	if len(segments) == 0 {
		if err := d.Remove(SegmentList); err != nil {
			return err
		}
		return d.Sync()
	}
	b, err := binary.Append(nil, binary.BigEndian, segments)
	if err != nil {
		return err
	}
	return vfs.WriteFile(d.FS, d.Path(SegmentList), binary.BigEndian.AppendUint32(b, ^crc32.ChecksumIEEE(b)))
}

// parseSegmentList returns an error for which NeedsRebuild is true if the list is damaged.
func parseSegmentList(b []byte) ([]ListedSegment, error) {
	n := len(b) - crc32.Size
	if n < 0 || binary.BigEndian.Uint32(b[n:]) != ^crc32.ChecksumIEEE(b[:n]) {
		return nil, Malformed("%s has a wrong checksum", SegmentList)
	}
	segments := make([]ListedSegment, n/binary.Size(ListedSegment{}))
	if read, err := binary.Decode(b, binary.BigEndian, segments); err != nil || read != n {
		return nil, Malformed("%s ends inside an entry", SegmentList)
	}
	next := Offset(0)
	for _, s := range segments {
		if s.Base < next || s.End <= s.Base || s.Size < 0 || s.Health < Sound || s.Health > Skipped {
			return nil, Malformed("%s has the invalid entry %+v", SegmentList, s)
		}
		next = s.End
	}
	return segments, nil
}
