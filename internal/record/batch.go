package record

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
)

// A record batch of magic 2, big-endian (attributes: bits 0-2 codec, 3 LogAppendTime, 4 transactional, 5 control,
// 6 base timestamp is a delete horizon):
//
//	0            8         12       16    17    21     23              27
//	+------------+---------+--------+-----+-----+------+---------------+----------------+
//	| baseOffset | length  | epoch  |magic| crc | attr |lastOffsetDelta| baseTimestamp  |
//	+------------+---------+--------+-----+-----+------+---------------+----------------+
//	35             43           51            53            57      61
//	+--------------+------------+-------------+-------------+-------+---------
//	| maxTimestamp | producerId |producerEpoch|baseSequence | count | records
//	+--------------+------------+-------------+-------------+-------+---------
//
// length counts the bytes after itself; crc is CRC-32C of everything from attr on.
const (
	HeaderSize  = 61 // of a batch of magic 2
	LogOverhead = 12 // base offset and length, with which every log entry begins
	magicOffset = 16
	crcFrom     = 21 // the checksum covers everything from here on
	// MinEntry is the bytes of an entry up to and including its magic byte, which tell its format.
	MinEntry = 17
)

// Attribute bits of a batch.
const (
	AttrCodecMask     = 0x07
	AttrLogAppendTime = 0x08
	AttrTransactional = 0x10
	AttrControl       = 0x20
	AttrDeleteHorizon = 0x40

	attrKnown = 0x7f // other bits are cleared whenever attributes are written
)

// A Batch is one whole record batch of magic 2. Its accessors do not check its length; FirstBatch and Validate do.
type Batch []byte

func (b Batch) BaseOffset() Offset     { return Offset(binary.BigEndian.Uint64(b[0:])) }
func (b Batch) Length() int32          { return int32(binary.BigEndian.Uint32(b[8:])) } // bytes after this field
func (b Batch) LeaderEpoch() Epoch     { return Epoch(binary.BigEndian.Uint32(b[12:])) }
func (b Batch) Magic() int8            { return int8(b[magicOffset]) }
func (b Batch) CRC() uint32            { return binary.BigEndian.Uint32(b[17:]) }
func (b Batch) Attributes() int16      { return int16(binary.BigEndian.Uint16(b[21:])) }
func (b Batch) LastOffsetDelta() int32 { return int32(binary.BigEndian.Uint32(b[23:])) }
func (b Batch) BaseTimestamp() int64   { return int64(binary.BigEndian.Uint64(b[27:])) } // ms, or the delete horizon
func (b Batch) MaxTimestamp() int64    { return int64(binary.BigEndian.Uint64(b[35:])) } // ms
func (b Batch) ProducerID() int64      { return int64(binary.BigEndian.Uint64(b[43:])) }
func (b Batch) ProducerEpoch() int16   { return int16(binary.BigEndian.Uint16(b[51:])) }
func (b Batch) BaseSequence() int32    { return int32(binary.BigEndian.Uint32(b[53:])) }
func (b Batch) Count() int32           { return int32(binary.BigEndian.Uint32(b[57:])) }
func (b Batch) Payload() []byte        { return b[HeaderSize:] } // the records, compressed if Codec says so
func (b Batch) LastOffset() Offset     { return b.BaseOffset() + Offset(b.LastOffsetDelta()) }
func (b Batch) Codec() Codec           { return Codec(b.Attributes() & AttrCodecMask) }
func (b Batch) IsLogAppendTime() bool  { return b.Attributes()&AttrLogAppendTime != 0 }
func (b Batch) IsTransactional() bool  { return b.Attributes()&AttrTransactional != 0 }
func (b Batch) IsControl() bool        { return b.Attributes()&AttrControl != 0 }
func (b Batch) HasDeleteHorizon() bool { return b.Attributes()&AttrDeleteHorizon != 0 }
func (b Batch) HasProducer() bool      { return b.ProducerID() >= 0 }
func (b Batch) SetBaseOffset(o Offset) { binary.BigEndian.PutUint64(b[0:], uint64(o)) }  // outside the checksum
func (b Batch) SetLeaderEpoch(e Epoch) { binary.BigEndian.PutUint32(b[12:], uint32(e)) } // outside the checksum

// LastSequence returns the last record's sequence number, or -1 if there is none. Sequence numbers wrap from
// 2147483647 to 0.
func (b Batch) LastSequence() int32 {
	base := b.BaseSequence()
	if base < 0 {
		return -1
	}
	return int32((uint32(base) + uint32(b.LastOffsetDelta())) & math.MaxInt32)
}

// castagnoli selects the CPU's CRC-32C instruction.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (b Batch) computeCRC() uint32 { return crc32.Checksum(b[crcFrom:], castagnoli) }

// SetMaxTimestamp sets the largest timestamp and the timestamp type. It updates the checksum if either changes.
func (b Batch) SetMaxTimestamp(ms int64, appendTime bool) {
	if b.MaxTimestamp() == ms && b.IsLogAppendTime() == appendTime {
		return
	}
	attributes := b.Attributes() & attrKnown &^ AttrLogAppendTime
	if appendTime {
		attributes |= AttrLogAppendTime
	}
	binary.BigEndian.PutUint16(b[21:], uint16(attributes))
	binary.BigEndian.PutUint64(b[35:], uint64(ms))
	b.updateCRC()
}

// SetProducer sets the producer fields and updates the checksum.
func (b Batch) SetProducer(id int64, epoch int16, baseSequence int32) {
	binary.BigEndian.PutUint64(b[43:], uint64(id))
	binary.BigEndian.PutUint16(b[51:], uint16(epoch))
	binary.BigEndian.PutUint32(b[53:], uint32(baseSequence))
	b.updateCRC()
}

// updateCRC stores the checksum.
func (b Batch) updateCRC() { binary.BigEndian.PutUint32(b[17:], b.computeCRC()) }

// ChecksumValid recomputes the CRC-32C.
func (b Batch) ChecksumValid() bool { return b.CRC() == b.computeCRC() }

// EntrySize returns the size of the batch or legacy message at the start of src. It reads only LogOverhead bytes, and
// returns io.ErrUnexpectedEOF if src is shorter. A length that is too small for any entry is a *FormatError.
func EntrySize(src []byte) (int64, error) {
	if len(src) < LogOverhead {
		return 0, io.ErrUnexpectedEOF
	}
	length := int32(binary.BigEndian.Uint32(src[8:]))
	if length < minMessageV0 {
		return 0, &FormatError{fmt.Sprintf("entry length %d, less than %d", length, minMessageV0)}
	}
	return int64(length) + LogOverhead, nil
}

// FirstBatch returns the batch of magic 2 at the start of src, without verifying its checksum. The error is
// io.ErrUnexpectedEOF for a partial batch, and a *FormatError for an invalid length or another magic.
func FirstBatch(src []byte) (Batch, error) {
	size, err := EntrySize(src)
	if err != nil {
		return nil, err
	}
	if len(src) < MinEntry {
		return nil, io.ErrUnexpectedEOF
	}
	if magic := int8(src[magicOffset]); magic != 2 {
		return nil, &FormatError{fmt.Sprintf("magic %d, want 2", magic)}
	}
	if size < HeaderSize {
		return nil, &FormatError{fmt.Sprintf("batch length %d, less than a header's %d", size-LogOverhead, HeaderSize-LogOverhead)}
	}
	if int64(len(src)) < size {
		return nil, io.ErrUnexpectedEOF
	}
	return Batch(src[:size:size]), nil
}

// A FormatError says what is wrong with bytes that should be a batch.
type FormatError struct {
	Reason string // such as "batch length -1" or "crc 9e3b01aa, want 5c07d2f1"
}

func (e *FormatError) Error() string { return e.Reason }
