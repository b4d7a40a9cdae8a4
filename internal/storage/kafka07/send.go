package kafka07

import (
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/quire-log/quire/internal/base/vfs"
)

// An ErrorCode is an error code of the Kafka 0.7 protocol.
type ErrorCode int16

const (
	UnknownError     ErrorCode = -1
	NoError          ErrorCode = 0
	OffsetOutOfRange ErrorCode = 1
	InvalidMessage   ErrorCode = 2
	WrongPartition   ErrorCode = 3
	InvalidFetchSize ErrorCode = 4
)

// Code returns the protocol's error code for err.
func Code(err error) ErrorCode {
	var (
		outOfRange *OutOfRangeError
		corrupt    *CorruptError
		invalid    *InvalidEntryError
		large      *MessageTooLargeError
	)
	switch {
	case err == nil:
		return NoError
	case errors.As(err, &outOfRange):
		return OffsetOutOfRange
	case errors.As(err, &corrupt), errors.As(err, &invalid), errors.As(err, &large):
		return InvalidMessage
	}
	return UnknownError
}

const (
	codeSize       = 2
	sendHeaderSize = lengthSize + codeSize
	// SendBytesMax is the most bytes of messages that fit in a MessageSetSend.
	SendBytesMax = math.MaxInt32 - codeSize
)

// A MessageSetSend is the response to a fetch:
//
//	0         4       6
//	+---------+-------+----------- - -
//	| length  | error | messages        length is 2 + the size of messages
//	+---------+-------+----------- - -
//
// The last message may be incomplete, which the client detects by its length. Call Close once.
type MessageSetSend struct {
	Err      ErrorCode
	location location
	n        int64 // the size of the messages
}

// Send returns a response with up to bytesMax bytes from offset, or with none at the log end offset. The bytes are read
// only when the response is written. Unlike Read, Send does not skip a gap, because the client assumes that the bytes
// begin at offset.
func (l *Log) Send(offset Offset, bytesMax int32) (*MessageSetSend, error) {
	p, err := l.locate(offset, false)
	if err != nil {
		return nil, err
	}
	return &MessageSetSend{location: p, n: max(0, min(p.remaining, int64(bytesMax), SendBytesMax))}, nil
}

// Refuse returns a response with an error code and no messages.
func Refuse(code ErrorCode) *MessageSetSend { return &MessageSetSend{Err: code} }

// Size returns the number of bytes that WriteTo writes.
func (s *MessageSetSend) Size() int64 { return sendHeaderSize + s.n }

// WriteTo writes the header and then the messages. It uses sendfile if w is a *net.TCPConn.
func (s *MessageSetSend) WriteTo(w io.Writer) (int64, error) {
	written, err := w.Write(appendSendHeader(nil, s.n, s.Err))
	if err != nil || s.n == 0 {
		return int64(written), err
	}
	n, err := vfs.Region{File: s.location.file, Pos: s.location.pos, Len: s.n}.WriteTo(w)
	return int64(written) + n, err
}

// Close releases the segment's file.
func (s *MessageSetSend) Close() { s.location.release() }

func appendSendHeader(dst []byte, n int64, code ErrorCode) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(codeSize+n))
	return binary.BigEndian.AppendUint16(dst, uint16(code))
}

// A MultiMessageSetSend is the response to a multi-fetch:
//
//	0         4       6
//	+---------+-------+----------------+----------------+- - -
//	| length  | error | MessageSetSend | MessageSetSend |         length is 2 + the size of all MessageSetSends
//	+---------+-------+----------------+----------------+- - -
type MultiMessageSetSend struct {
	Err   ErrorCode
	Sends []*MessageSetSend
}

// Size returns the number of bytes that WriteTo writes. The caller must keep it within 4 + math.MaxInt32, so that the
// length fits its field.
func (m *MultiMessageSetSend) Size() int64 {
	n := int64(sendHeaderSize)
	for _, s := range m.Sends {
		n += s.Size()
	}
	return n
}

// WriteTo writes the header, then each MessageSetSend.
func (m *MultiMessageSetSend) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(appendSendHeader(nil, m.Size()-sendHeaderSize, m.Err))
	written := int64(n)
	for _, s := range m.Sends {
		if err != nil {
			break
		}
		var k int64
		k, err = s.WriteTo(w)
		written += k
	}
	return written, err
}

// Close closes each MessageSetSend.
func (m *MultiMessageSetSend) Close() {
	for _, s := range m.Sends {
		s.Close()
	}
}
