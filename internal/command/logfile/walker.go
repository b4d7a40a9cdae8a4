package logfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/quire-log/quire/internal/record"
)

// SnapshotBytesMax bounds what is read of a .snapshot file: a million producers.
const SnapshotBytesMax = 64 << 20

// crcTable is the table of CRC-32C, which batches of magic 2 have.
var crcTable = crc32.MakeTable(crc32.Castagnoli)

// A Header is the head of a batch in a file.
type Header struct {
	record.Batch // the header alone, of magic 2
	Pos, Bytes   int64
	Version      int8
	Last         record.Offset
	LegacyTime   int64 // of magic below 2
	attributes   int16
	StoredCRC    uint32
	Valid        bool
}

// An Error says why a walk cannot continue.
type Error struct {
	Kind    ErrorKind
	Message string
}

func (e *Error) Error() string { return e.Message }

// An ErrorKind classifies an Error.
type ErrorKind int

const (
	ReadFailed  ErrorKind = iota // an I/O error
	InvalidSize                  // a batch's length is below the minimum
	ShortHeader                  // the file ends inside a batch's header
)

// Walker goes through the batches of a file from pos to end.
type Walker struct {
	File     *os.File
	Name     string
	Pos, End int64
	chunk    []byte
}

// Next reads the head of the next batch; nil at the end, which is where no whole batch fits.
func (w *Walker) Next() (*Header, error) {
	if w.Pos >= w.End-record.MinEntry {
		return nil, nil
	}
	var head [record.HeaderSize]byte
	n, err := w.File.ReadAt(head[:], w.Pos)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, &Error{ReadFailed, err.Error()}
	}
	if n < record.MinEntry {
		return nil, nil
	}
	size, err := record.EntrySize(head[:n])
	if err != nil {
		return nil, &Error{InvalidSize, fmt.Sprintf("Found record size %d smaller than minimum record overhead (%d) in file %s.",
			int32(binary.BigEndian.Uint32(head[8:])), 14, w.Name)}
	}
	if w.Pos > w.End-size {
		return nil, nil
	}
	b := &Header{Pos: w.Pos, Bytes: size, Version: int8(head[record.MinEntry-1]), Last: record.Offset(binary.BigEndian.Uint64(head[:]))}
	w.Pos += size
	if b.Version < 0 || b.Version > 1 {
		b.Batch = record.Batch(head[:])
		if n < record.HeaderSize {
			return nil, &Error{ShortHeader, fmt.Sprintf("Failed to read `file header` from file channel. "+
				"Expected to read %d bytes, but reached end of file after reading %d bytes. Started read from position %d.",
				record.HeaderSize, n, b.Pos)}
		}
		b.Last = b.LastOffset()
		b.attributes, b.StoredCRC = b.Attributes(), b.CRC()
		return b, nil
	}
	b.StoredCRC = binary.BigEndian.Uint32(head[record.LogOverhead:])
	b.attributes, b.LegacyTime = int16(head[record.MinEntry]), -1
	if b.Version == 1 {
		b.LegacyTime = int64(binary.BigEndian.Uint64(head[record.MinEntry+1:]))
	}
	return b, nil
}

// ToEnd looks whether the heads of the batches from here to the end make sense. The walk itself stays where it is.
func (w *Walker) ToEnd() error {
	ahead := Walker{File: w.File, Name: w.Name, Pos: w.Pos, End: w.End}
	for {
		if b, err := ahead.Next(); b == nil || err != nil {
			return err
		}
	}
}

// Check computes the checksum, reading the batch piece by piece.
func (w *Walker) Check(b *Header) error {
	from, table := b.Pos+record.MinEntry-1, crc32.IEEETable
	if b.Batch != nil {
		from, table = b.Pos+21, crcTable
		if b.Bytes < record.HeaderSize {
			return nil
		}
	}
	if w.chunk == nil {
		w.chunk = make([]byte, BufferSize)
	}
	sum := uint32(0)
	for end := b.Pos + b.Bytes; from < end; {
		part := w.chunk[:min(int64(len(w.chunk)), end-from)]
		if _, err := w.File.ReadAt(part, from); err != nil {
			return &Error{ReadFailed, err.Error()}
		}
		sum = crc32.Update(sum, table, part)
		from += int64(len(part))
	}
	b.Valid = sum == b.StoredCRC
	return nil
}

func (b *Header) Compression() record.Codec { return record.Codec(b.attributes & record.AttrCodecMask) }

func (b *Header) Control() bool { return b.Batch != nil && b.IsControl() }

func (b *Header) TimestampType() string {
	switch {
	case b.Version == 0:
		return "NoTimestampType"
	case b.attributes&record.AttrLogAppendTime != 0:
		return "LogAppendTime"
	}
	return "CreateTime"
}

// BufferSize is the buffer size for sequential reads.
const BufferSize = 64 << 10

// Time is the latest of a batch in ms, -1 without any.
func (b *Header) Time() int64 {
	if b.Batch != nil {
		return b.MaxTimestamp()
	}
	return b.LegacyTime
}
