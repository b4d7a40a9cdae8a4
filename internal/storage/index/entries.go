package index

import (
	"encoding/binary"
)

// An OffsetEntry is an entry of an .index file.
type OffsetEntry struct {
	Offset Offset // the batch's last offset
	Pos    int32  // where the batch begins
}

// A TimeEntry is an entry of a .timeindex file.
type TimeEntry struct {
	Timestamp int64 // ms
	Offset    Offset
}

// ParseOffsetEntry parses the first OffsetEntrySize bytes of b. base is the segment's base offset.
func ParseOffsetEntry(b []byte, base Offset) OffsetEntry {
	return OffsetEntry{base + Offset(int32(binary.BigEndian.Uint32(b))), int32(binary.BigEndian.Uint32(b[4:]))}
}

// ParseTimeEntry parses the first TimeEntrySize bytes of b. base is the segment's base offset.
func ParseTimeEntry(b []byte, base Offset) TimeEntry {
	return TimeEntry{int64(binary.BigEndian.Uint64(b)), base + Offset(int32(binary.BigEndian.Uint32(b[8:])))}
}

// A TxnEntry is an entry of a .txnindex file: an aborted transaction.
type TxnEntry struct {
	Version                                   int16
	ProducerID                                int64
	FirstOffset, LastOffset, LastStableOffset Offset
}

// ParseTxnEntry parses the first TxnEntrySize bytes of b. It does not check the version.
func ParseTxnEntry(b []byte) TxnEntry {
	return TxnEntry{
		Version:          int16(binary.BigEndian.Uint16(b)),
		ProducerID:       int64(binary.BigEndian.Uint64(b[2:])),
		FirstOffset:      Offset(binary.BigEndian.Uint64(b[10:])),
		LastOffset:       Offset(binary.BigEndian.Uint64(b[18:])),
		LastStableOffset: Offset(binary.BigEndian.Uint64(b[26:])),
	}
}
