package journal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A file is a sequence of groups, each padded with zeros to a multiple of sectorBytes. Numbers are big-endian.
//
//	group  crc:4 salt:8 number:8 length:4, then length bytes of entries; the CRC-32C covers all that follows it
//	entry  token:8 from:8 end:8 partition:4 topicLength:2 batchesLength:4 topic batches
//
// The last two bytes of the padding hold a tally of the sectors that are nearly blank. Older releases ignore them.
const (
	sectorBytes      = 512
	groupHeaderBytes = 24
	entryHeaderBytes = 34
	tallyBytes       = 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// An entry is one append: batches took the log's end offset from from to end.
type entry struct {
	partition TopicPartition
	token     Token
	from, end Offset
	batches   []byte
}

func (e entry) size() int { return entryHeaderBytes + len(e.partition.Topic) + len(e.batches) }

func (e entry) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(e.token))
	b = binary.BigEndian.AppendUint64(b, uint64(e.from))
	b = binary.BigEndian.AppendUint64(b, uint64(e.end))
	b = binary.BigEndian.AppendUint32(b, uint32(e.partition.Partition))
	b = binary.BigEndian.AppendUint16(b, uint16(len(e.partition.Topic)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.batches)))
	b = append(b, e.partition.Topic...)
	return append(b, e.batches...)
}

// firstEntry parses the entry at the start of b. Its batches are a view of b.
func firstEntry(b []byte) (_ entry, ok bool) {
	if len(b) < entryHeaderBytes {
		return entry{}, false
	}
	topicEnd := entryHeaderBytes + int64(binary.BigEndian.Uint16(b[28:]))
	end := topicEnd + int64(binary.BigEndian.Uint32(b[30:]))
	if end > int64(len(b)) {
		return entry{}, false
	}
	return entry{
		token:     Token(binary.BigEndian.Uint64(b)),
		from:      Offset(binary.BigEndian.Uint64(b[8:])),
		end:       Offset(binary.BigEndian.Uint64(b[16:])),
		partition: TopicPartition{Topic: string(b[entryHeaderBytes:topicEnd]), Partition: int32(binary.BigEndian.Uint32(b[24:]))},
		batches:   b[topicEnd:end],
	}, true
}

func padded(n int) int { return (n + sectorBytes - 1) / sectorBytes * sectorBytes }

// sealGroup fills in the header, for which b has room before its entries, and adds the padding.
func sealGroup(b []byte, salt, number uint64) []byte {
	binary.BigEndian.PutUint64(b[4:], salt)
	binary.BigEndian.PutUint64(b[12:], number)
	binary.BigEndian.PutUint32(b[20:], uint32(len(b)-groupHeaderBytes))
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	padding := padded(len(b)) - len(b)
	b = append(b, make([]byte, padding)...)
	if padding >= tallyBytes {
		binary.BigEndian.PutUint16(b[len(b)-tallyBytes:], countSectors(b, logfile.NearlyBlank))
	}
	return b
}

func isBlank(sector []byte) bool { return bytes.Count(sector, []byte{0}) == len(sector) }

// countSectors counts the sectors of a padded group that match, apart from the tally's own bytes.
func countSectors(group []byte, matches func([]byte) bool) (n uint16) {
	for sector := range slices.Chunk(group[:len(group)-tallyBytes], sectorBytes) {
		if n < math.MaxUint16 && matches(sector) {
			n++
		}
	}
	return n
}

// lacksSector reports whether the group of that size at the start of b has more blank sectors than it was written with, or is cut short.
// A group without room for its tally cannot show the former.
func lacksSector(b []byte, size int64) bool {
	if size > int64(len(b)) || padded(int(size)) > len(b) {
		return true
	}
	group := b[:padded(int(size))]
	hasTally := len(group)-int(size) >= tallyBytes
	return hasTally && countSectors(group, isBlank) > binary.BigEndian.Uint16(group[len(group)-tallyBytes:])
}

// A groupHeader is the first groupHeaderBytes of a group.
type groupHeader []byte

func (h groupHeader) salt() uint64   { return binary.BigEndian.Uint64(h[4:]) }
func (h groupHeader) number() uint64 { return binary.BigEndian.Uint64(h[12:]) }

// size includes the header, but not the padding.
func (h groupHeader) size() int64 { return groupHeaderBytes + int64(binary.BigEndian.Uint32(h[20:])) }

// intact reports whether a whole group, without its padding, has the right CRC.
func intact(group []byte) bool {
	return binary.BigEndian.Uint32(group) == crc32.Checksum(group[4:], castagnoli)
}
