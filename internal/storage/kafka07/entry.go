package kafka07

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/quire-log/quire/internal/record"
)

const (
	lengthSize = 4
	// headerMin and headerMax are the sizes of an entry's header with magic 0 and magic 1.
	headerMin = lengthSize + 1 + 4
	headerMax = lengthSize + 1 + 1 + 4

	magicPos = lengthSize
	attrsPos = magicPos + 1

	codecMask = 3 // the codec's bits in the attributes byte
)

// PayloadMax is the largest possible payload, because an entry's length is a signed 32-bit number.
const PayloadMax = math.MaxInt32 - (headerMax - lengthSize)

// A MagicError means that an entry has an unknown format version.
type MagicError struct{ Magic byte }

func (e *MagicError) Error() string { return fmt.Sprintf("unknown magic %d", e.Magic) }

// A LengthError means that an entry's length is too small for its header.
type LengthError struct{ Length int32 }

func (e *LengthError) Error() string { return fmt.Sprintf("impossible length %d", e.Length) }

// A CodecError means that an entry names an unknown compression codec.
type CodecError struct{ Attributes byte }

func (e *CodecError) Error() string {
	return fmt.Sprintf("unknown codec %d in attributes %#02x", e.Attributes&codecMask, e.Attributes)
}

// A CRCError means that a payload does not match its checksum.
type CRCError struct{ Stored, Computed uint32 }

func (e *CRCError) Error() string { return fmt.Sprintf("crc %08x, want %08x", e.Computed, e.Stored) }

// A PartialError means that the bytes end in the middle of an entry.
type PartialError struct {
	Need, Have int64 // in bytes; Need is headerMin if the entry's length is not known yet
}

func (e *PartialError) Error() string {
	return fmt.Sprintf("the entry ends at byte %d of %d", e.Need, e.Have)
}

// A header holds the fields before an entry's payload.
type header struct {
	size       int64 // the size of the whole entry
	magic      byte
	attrs      byte // 0 with magic 0
	crc        uint32
	payloadPos int64 // the size of the header
}

// parseHeader parses the header at the start of b. b is a prefix of the available bytes, and have is their number. A
// *LengthError or *MagicError means that no entry begins here. A *PartialError means that the entry may be valid, but
// is longer than have.
func parseHeader(b []byte, have int64) (h header, err error) {
	if len(b) < headerMin {
		if len(b) >= lengthSize {
			if length := int32(binary.BigEndian.Uint32(b)); length < headerMin-lengthSize {
				return h, &LengthError{length}
			}
		}
		return h, &PartialError{headerMin, have}
	}
	length := int32(binary.BigEndian.Uint32(b))
	if length < headerMin-lengthSize {
		return h, &LengthError{length}
	}
	h.size, h.magic, h.payloadPos = lengthSize+int64(length), b[magicPos], headerMin
	switch h.magic {
	case 0:
	case 1:
		if length < headerMax-lengthSize {
			return h, &LengthError{length}
		}
		h.payloadPos = headerMax
		if len(b) < headerMax {
			return h, &PartialError{h.size, have}
		}
		h.attrs = b[attrsPos]
	default:
		return h, &MagicError{h.magic}
	}
	h.crc = binary.BigEndian.Uint32(b[h.payloadPos-4:])
	if h.size > have {
		return h, &PartialError{h.size, have}
	}
	return h, nil
}

func (h header) codec() (record.Codec, error) {
	switch c := record.Codec(h.attrs & codecMask); c {
	case record.None, record.Gzip, record.Snappy:
		return c, nil
	}
	return 0, &CodecError{h.attrs}
}

// An Entry is the bytes of one entry. Its methods require a complete entry, as FirstEntry returns it.
type Entry []byte

// FirstEntry returns the entry at the start of b, without checking its CRC. It returns a *PartialError if b ends before
// the entry does.
func FirstEntry(b []byte) (Entry, error) {
	h, err := parseHeader(b, int64(len(b)))
	if err != nil {
		return nil, err
	}
	return b[:h.size:h.size], nil
}

func (e Entry) header() header {
	h, _ := parseHeader(e, int64(len(e)))
	return h
}

func (e Entry) Magic() byte { return e[magicPos] }

// Attributes returns the attributes byte, or 0 for magic 0, which has none.
func (e Entry) Attributes() byte { return e.header().attrs }

// Codec returns the payload's compression codec, or a *CodecError if it is unknown.
func (e Entry) Codec() (record.Codec, error) { return e.header().codec() }

func (e Entry) CRC() uint32 { return e.header().crc }

// Payload returns the payload as it is stored, without decompressing it.
func (e Entry) Payload() []byte { return e[e.header().payloadPos:] }

// Check validates the entry's codec (*CodecError) and checksum (*CRCError).
func (e Entry) Check() error {
	h := e.header()
	if _, err := h.codec(); err != nil {
		return err
	}
	if crc := crc32.ChecksumIEEE(e[h.payloadPos:]); crc != h.crc {
		return &CRCError{h.crc, crc}
	}
	return nil
}

// nestingMax bounds the nesting of compressed entries. Kafka 0.7's producers use one level.
const nestingMax = 4

var errNesting = fmt.Errorf("compressed entries are nested more than %d deep", nestingMax)

// Messages calls f with the payload of each message in e, in order. For a compressed entry, those are the payloads of
// the entries inside it, whose CRCs it checks. One call decompresses at most limit bytes in all, or fails with a
// *record.TooLargeError. A payload is valid only until f returns. If f returns an error, Messages stops and returns it.
func (e Entry) Messages(limit int, f func(payload []byte) error) error {
	return e.messages(&limit, 0, f)
}

func (e Entry) messages(limit *int, depth int, f func([]byte) error) error {
	codec, err := e.Codec()
	if err != nil {
		return err
	}
	if codec == record.None {
		return f(e.Payload())
	}
	if depth == nestingMax {
		return errNesting
	}
	decompressed, err := record.Decompress(nil, e.Payload(), codec, *limit)
	if err != nil {
		return err
	}
	*limit -= len(decompressed)
	for pos := 0; pos < len(decompressed); {
		inner, err := FirstEntry(decompressed[pos:])
		if err == nil {
			err = inner.Check()
		}
		if err != nil {
			return &InnerError{pos, err}
		}
		if err := inner.messages(limit, depth+1, f); err != nil {
			return err
		}
		pos += len(inner)
	}
	return nil
}

// An InnerError reports an invalid entry inside a compressed payload.
type InnerError struct {
	Pos int // the position in the decompressed payload
	Err error
}

func (e *InnerError) Error() string {
	return fmt.Sprintf("no valid entry at byte %d of the decompressed payload: %v", e.Pos, e.Err)
}
func (e *InnerError) Unwrap() error { return e.Err }

// A Message is a payload to append, with its format.
type Message struct {
	Magic   byte         // 0 or 1
	Codec   record.Codec // how Payload is compressed: None, or with magic 1 also Gzip or Snappy (see Pack)
	Payload []byte
}

func (m Message) check() error {
	switch {
	case m.Magic > 1:
		return &MagicError{m.Magic}
	case m.Codec < record.None || m.Codec > record.Snappy || m.Magic == 0 && m.Codec != record.None:
		return fmt.Errorf("magic %d has no codec %v", m.Magic, m.Codec)
	}
	return nil
}

// size returns the size of m when it is encoded as an entry.
func (m Message) size() int {
	if m.Magic == 0 {
		return headerMin + len(m.Payload)
	}
	return headerMax + len(m.Payload)
}

// appendEntry appends m as an entry.
func appendEntry(dst []byte, m Message) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(m.size()-lengthSize))
	dst = append(dst, m.Magic)
	if m.Magic != 0 {
		dst = append(dst, byte(m.Codec))
	}
	dst = binary.BigEndian.AppendUint32(dst, crc32.ChecksumIEEE(m.Payload))
	return append(dst, m.Payload...)
}

// Pack compresses payloads into one message of magic 1, as 0.7's producers did.
func Pack(codec record.Codec, payloads ...[]byte) (Message, error) {
	if codec != record.Gzip && codec != record.Snappy {
		return Message{}, fmt.Errorf("messages are compressed with gzip or snappy, not %v", codec)
	}
	if len(payloads) == 0 {
		return Message{}, errors.New("no messages to compress")
	}
	var set []byte
	for _, p := range payloads {
		set = appendEntry(set, Message{Magic: 1, Payload: p})
	}
	packed, err := record.Compress(nil, set, codec, record.DefaultLevel)
	return Message{Magic: 1, Codec: codec, Payload: packed}, err
}
