package record

import "fmt"

// A Span locates a record's key and value in a buffer. It takes 24 bytes and has no pointers, so one goroutine can
// cheaply pass thousands to another.
type Span struct {
	Offset             Offset
	key, value         uint32 // positions in the buffer
	keySize, valueSize int32  // below 0: null
}

// Key returns the record's key within buf, or nil if it is null.
func (s *Span) Key(buf []byte) []byte { return view(buf, s.key, s.keySize) }

// Value returns the record's value within buf, or nil if it is null.
func (s *Span) Value(buf []byte) []byte { return view(buf, s.value, s.valueSize) }

func view(buf []byte, at uint32, size int32) []byte {
	if size < 0 {
		return nil
	}
	end := uint64(at) + uint64(size)
	return buf[at:end:end]
}

// AppendSpans appends a span for each record of the uncompressed batch b. b lies at position at of a buffer, and ends
// below 4 GiB. It accepts what a Reader accepts. After a *FormatError, dst has the records before the malformed one.
func AppendSpans(dst []Span, b Batch, at int) ([]Span, error) {
	count, base := b.Count(), b.BaseOffset()
	if count < 0 {
		return dst, &FormatError{fmt.Sprintf("record count %d", count)}
	}
	payload := b.Payload()
	at += len(b) - len(payload)
	for n := range count {
		size, i := varint32(payload)
		if i == 0 || size < 0 || int(size) > len(payload)-i {
			rest := payload
			_, fault := cutRecord(&rest)
			return dst, &FormatError{fmt.Sprintf("record %d: %s", n, fault)}
		}
		end := i + int(size)
		var s Span
		if !s.parseShort(payload[i:end], at+i) {
			if fault := s.parseGeneral(payload[i:end], at+i); fault != "" {
				return dst, &FormatError{fmt.Sprintf("record %d: %s", n, fault)}
			}
		}
		s.Offset += base
		dst = append(dst, s)
		payload, at = payload[end:], at+end
	}
	if len(payload) > 0 {
		return dst, &FormatError{fmt.Sprintf("%d bytes after the last record", len(payload))}
	}
	return dst, nil
}

// parseShort parses the record at position pos, if it has no headers and its offset delta and sizes take at most two
// bytes each. It reports false for any other record.
func (s *Span) parseShort(rec []byte, pos int) bool {
	i := 1
	for i < len(rec) && i <= maxVarint64 && rec[i] >= 0x80 {
		i++
	}
	if i >= len(rec) || i > maxVarint64 {
		return false
	}
	delta, i := shortVarint(rec, i+1)
	keySize, i := shortVarint(rec, i)
	s.key, s.keySize = uint32(pos+i), keySize
	i += int(max(keySize, 0))
	valueSize, i := shortVarint(rec, i)
	s.value, s.valueSize = uint32(pos+i), valueSize
	i += int(max(valueSize, 0))
	s.Offset = Offset(delta)
	return i == len(rec)-1 && rec[i] == 0
}

// shortVarint reads a varint of one or two bytes at i. For a longer one, next is invalidPosition.
func shortVarint(b []byte, i int) (v int32, next int) {
	if uint(i)+1 >= uint(len(b)) { // the header count always follows
		return 0, invalidPosition
	}
	u := uint32(b[i])
	i++
	if u >= 0x80 {
		c := uint32(b[i])
		if c >= 0x80 {
			return 0, invalidPosition
		}
		u = u&0x7f | c<<7
		i++
	}
	return int32(u>>1) ^ -int32(u&1), i
}

// invalidPosition stays negative when the sizes of a key and a value are added.
const invalidPosition = -1 << 30

// parseGeneral parses any record, as Reader does.
func (s *Span) parseGeneral(rec []byte, pos int) (fault string) {
	var r Reader
	if fault := r.parse(rec); fault != "" {
		return fault
	}
	f := fields{b: rec[1:]}
	f.long()
	s.Offset = Offset(f.int())
	s.key, s.keySize = f.span(pos + len(rec))
	s.value, s.valueSize = f.span(pos + len(rec))
	return ""
}

// span is like bytes, but returns a position and a size. end is the position after f.b.
func (f *fields) span(end int) (at uint32, size int32) {
	if v := f.bytes(); v != nil {
		return uint32(end - len(f.b) - len(v)), int32(len(v))
	}
	return 0, -1
}
