package record

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/base/memory"
)

// A Scanner iterates over the records of a batch of magic 2 for compaction. It decodes only the offset, the key and
// whether there is a value. Rewrite builds a batch from some of the records, and copies their bytes where it can.
//
//	err := s.Reset(b, limit)
//	for s.Next() { use(s.Offset(), s.Key()) }
//	if err := s.Err(); …
//
// A key is valid until the next call of Next. The zero Scanner is ready for Reset. A Scanner is not safe for concurrent use.
type Scanner struct {
	Level int // the compression level of Rewrite; 0 means DefaultLevel
	// LongKey, if not nil, is called for each key that is too long to hold. Next writes the whole key to its result.
	LongKey func() io.Writer

	batch   Batch
	records []byte // decompressed
	next    int    // position of the next record
	index   int32  // index of the next record
	rec     scannedRecord
	err     error

	stream *recordStream // replaces records if they are too large to hold

	decompressed []byte
	plain        []byte // records of a rewritten batch, before they are compressed
	general      Reader // parses non-canonical records, and words the errors
}

// A scannedRecord locates the parts of a record in Scanner.records:
//
//	from     body                 rest                                          to
//	+--------+---+----------------+-------------+-----------+---------------+---------+
//	| length | 0 | timestampDelta | offsetDelta | key       | value         | headers |
//	+--------+---+----------------+-------------+-----------+---------------+---------+
type scannedRecord struct {
	from, rest, to int
	body           int
	timeDelta      int64
	offsetDelta    int32
	key            []byte // nil: null
	hasValue       bool
	// canonical means that every varint has its shortest encoding, so the record's bytes can be copied.
	canonical bool
}

// Reset starts scanning b, which may decompress to limit bytes.
func (s *Scanner) Reset(b Batch, limit int) error {
	s.Close()
	s.batch, s.next, s.index, s.err = b, 0, 0, nil
	s.records = b.Payload()
	if b.Count() < 0 {
		return s.fail(&FormatError{fmt.Sprintf("record count %d", b.Count())})
	}
	if b.Codec() == None || b.Count() == 0 && len(s.records) == 0 {
		return nil
	}
	var err error
	s.decompressed, err = Decompress(s.decompressed[:0], s.records, b.Codec(), min(limit, scannedWholeMax))
	if err != nil && limit > scannedWholeMax && errors.As(err, new(*TooLargeError)) {
		s.stream = &recordStream{window: window{limit: limit}}
		return s.rewindStream()
	}
	if err != nil {
		return s.fail(err)
	}
	s.records = s.decompressed
	return nil
}

// Close releases the batch. The Scanner keeps its buffers, unless they are unusually large.
func (s *Scanner) Close() {
	if s.stream != nil {
		s.stream.close()
		s.stream = nil
	}
	if cap(s.decompressed) > pooledBufferMax {
		s.decompressed = nil
	}
	if cap(s.plain) > pooledBufferMax {
		s.plain = nil
	}
	s.batch, s.records, s.rec = nil, nil, scannedRecord{}
}

func (s *Scanner) fail(err error) error {
	s.err = err
	return err
}

// Err is like Reader.Err.
func (s *Scanner) Err() error { return s.err }

func (s *Scanner) Index() int32    { return s.index - 1 } // of the current record
func (s *Scanner) Offset() Offset  { return s.batch.BaseOffset() + Offset(s.rec.offsetDelta) }
func (s *Scanner) Key() []byte     { return s.rec.key } // nil: null. See KeyIsCut
func (s *Scanner) Tombstone() bool { return !s.rec.hasValue }

// Header returns the last header of the current record that has a name and a value. It is nil in a batch that is too large to hold.
func (s *Scanner) Header(name string) (value []byte) {
	if s.stream != nil || s.general.parse(s.records[s.rec.body:s.rec.to]) != "" {
		return nil
	}
	for _, h := range s.general.Record().Headers {
		if h.Key == name && h.Value != nil {
			value = h.Value
		}
	}
	return value
}

func (s *Scanner) timestamp() int64 {
	if s.batch.IsLogAppendTime() {
		return s.batch.MaxTimestamp()
	}
	return s.batch.BaseTimestamp() + s.rec.timeDelta
}

// Next moves to the next record. It returns false at the end or on an error.
func (s *Scanner) Next() bool {
	if s.err != nil {
		return false
	}
	if s.stream != nil {
		return s.nextStreamed()
	}
	if s.index == s.batch.Count() {
		if s.next < len(s.records) {
			s.fail(&FormatError{fmt.Sprintf("%d bytes after the last record", len(s.records)-s.next)})
		}
		return false
	}
	b := s.records[s.next:]
	size, n := varint32(b)
	if n == 0 || size < 0 || int(size) > len(b)-n {
		return s.failAsReader()
	}
	r := &s.rec
	r.from, r.body, r.to = s.next, s.next+n, s.next+n+int(size)
	r.canonical = n == varintSize(int64(size)) && s.parseCanonical(b[n:n+int(size)])
	if !r.canonical && !s.parseGeneral() {
		return s.failAsReader()
	}
	s.next = r.to
	s.index++
	return true
}

// parseCanonical parses a record, and reports whether it is well-formed and canonical.
func (s *Scanner) parseCanonical(b []byte) bool {
	r := &s.rec
	if len(b) < 2 || b[0] != 0 {
		return false
	}
	var n int
	if r.timeDelta, n = varint64(b[1:]); n == 0 || n != varintSize(r.timeDelta) {
		return false
	}
	at := 1 + n
	r.rest = r.body + at
	if r.offsetDelta, n = varint32(b[at:]); n == 0 || n != varintSize(int64(r.offsetDelta)) {
		return false
	}
	at += n
	var ok bool
	if r.key, at, ok = cutCanonical(b, at); !ok {
		return false
	}
	var value []byte
	if value, at, ok = cutCanonical(b, at); !ok {
		return false
	}
	r.hasValue = value != nil
	if at == len(b)-1 && b[at] == 0 { // no headers
		return true
	}
	count, n := varint32(b[at:])
	if n == 0 || n != varintSize(int64(count)) || count < 0 || int(count) > len(b)-at {
		return false
	}
	at += n
	for range count {
		var key []byte
		if key, at, ok = cutCanonical(b, at); !ok || key == nil {
			return false
		}
		if _, at, ok = cutCanonical(b, at); !ok {
			return false
		}
	}
	return at == len(b)
}

// cutCanonical returns the canonical size-prefixed field at position at, and the position after it.
func cutCanonical(b []byte, at int) (field []byte, next int, ok bool) {
	size, n := varint32(b[at:])
	if n == 0 || size < -1 || n != varintSize(int64(size)) {
		return nil, at, false
	}
	at += n
	if size < 0 {
		return nil, at, true
	}
	if int(size) > len(b)-at {
		return nil, at, false
	}
	return b[at : at+int(size) : at+int(size)], at + int(size), true
}

// parseGeneral parses any well-formed record.
func (s *Scanner) parseGeneral() bool {
	r := &s.rec
	s.general.base, s.general.time, s.general.hasAppendTime = 0, 0, false
	if s.general.parse(s.records[r.body:r.to]) != "" {
		return false
	}
	of := &s.general.rec
	r.timeDelta, r.offsetDelta, r.key, r.hasValue = of.Timestamp, int32(of.Offset), of.Key, of.Value != nil
	return true
}

// failAsReader sets the error that a Reader would report for the batch.
func (s *Scanner) failAsReader() bool {
	s.general = Reader{headers: s.general.headers[:0], rest: s.records, left: s.batch.Count()}
	for s.general.Next() {
	}
	if s.fail(s.general.Err()) == nil {
		s.fail(&FormatError{fmt.Sprintf("record %d: malformed", s.index)})
	}
	return false
}

// ErrStrayOffset means that a record's offset lies outside its batch. Such a batch cannot be rewritten.
var ErrStrayOffset = errors.New("record: a record's offset is not within its batch")

var errNoneKept = errors.New("record: a batch without records")

// Rewrite appends to dst a copy of the batch with only the records for which keep returns true. Offsets, producer and
// codec stay. With setsHorizon, the copy gets the delete horizon.
//
// It scans from the start, and calls keep once per record. A producer may send an uncompressed batch whose offsets are
// not ascending. Then keep is called again, and the records are sorted. It fails with the error of Err, with
// ErrStrayOffset, or if no record is kept.
func (s *Scanner) Rewrite(dst []byte, setsHorizon bool, horizon int64, keep func(s *Scanner) bool) ([]byte, error) {
	if s.err != nil {
		return dst, s.err
	}
	b := s.batch
	h := header{
		baseOffset: b.BaseOffset(), leaderEpoch: b.LeaderEpoch(), attributes: b.Attributes() & attrKnown,
		lastOffsetDelta: b.LastOffsetDelta(),
		producerID:      b.ProducerID(), producerEpoch: b.ProducerEpoch(), baseSequence: b.BaseSequence(),
	}
	if setsHorizon {
		h.attributes |= AttrDeleteHorizon
		h.baseTimestamp = horizon
	} else if b.HasDeleteHorizon() {
		h.baseTimestamp = b.BaseTimestamp()
	}
	if s.stream != nil {
		return s.rewriteStreamed(dst, h, keep)
	}
	memory.MakeRoom(len(s.records))
	start := len(dst)
	dst = append(slices.Grow(dst, HeaderSize+len(s.records)), make([]byte, HeaderSize)...)
	out := dst
	if b.Codec() != None {
		out = s.plain[:0]
	}
	empty := len(out)
	runFrom, runTo := 0, 0 // adjacent records that are copied in one step
	last := int32(-1)
	take := func(r *scannedRecord) {
		last = r.offsetDelta
		delta := h.addRecord(s.timestamp())
		if r.canonical && delta == r.timeDelta {
			if r.from != runTo {
				out = append(out, s.records[runFrom:runTo]...)
				runFrom = r.from
			}
			runTo = r.to
			return
		}
		out = append(out, s.records[runFrom:runTo]...)
		runFrom, runTo = 0, 0
		out = s.appendWithDelta(out, delta)
	}
	ascending := true
	s.next, s.index = 0, 0
	for s.Next() {
		if !keep(s) {
			continue
		}
		if r := &s.rec; r.offsetDelta < 0 || r.offsetDelta > h.lastOffsetDelta {
			return dst[:start], ErrStrayOffset
		} else if ascending = ascending && r.offsetDelta > last; !ascending {
			break
		}
		take(&s.rec)
	}
	if !ascending {
		h.count, out, runFrom, runTo = 0, out[:empty], 0, 0
		if err := s.takeSorted(keep, take); err != nil {
			return dst[:start], err
		}
	}
	out = append(out, s.records[runFrom:runTo]...)
	if s.err != nil {
		return dst[:start], s.err
	}
	if h.count == 0 {
		return dst[:start], errNoneKept
	}
	if b.Codec() == None {
		dst = out
	} else {
		s.plain = out
		var err error
		if dst, err = Compress(dst, out, b.Codec(), cmp.Or(s.Level, DefaultLevel)); err != nil {
			return dst[:start], err
		}
	}
	return finishRewrite(dst, start, h)
}

// addRecord counts a record of a rewritten batch, and returns its timestamp delta.
func (h *header) addRecord(timestamp int64) (delta int64) {
	if h.count == 0 {
		h.maxTimestamp = timestamp
		if h.attributes&AttrDeleteHorizon == 0 {
			h.baseTimestamp = timestamp
		}
	}
	h.maxTimestamp = max(h.maxTimestamp, timestamp)
	h.count++
	return timestamp - h.baseTimestamp
}

// finishRewrite writes the header of the batch that begins at start.
func finishRewrite(dst []byte, start int, h header) ([]byte, error) {
	if int64(len(dst)-start) > math.MaxInt32 {
		return dst[:start], fmt.Errorf("record: a batch of %d bytes", len(dst)-start)
	}
	putHeader(Batch(dst[start:]), h)
	return dst, nil
}

// takeSorted calls take with the kept records, stably sorted by offset.
func (s *Scanner) takeSorted(keep func(s *Scanner) bool, take func(r *scannedRecord)) error {
	var all []scannedRecord
	s.next, s.index = 0, 0
	for s.Next() {
		if !keep(s) {
			continue
		}
		if d := s.rec.offsetDelta; d < 0 || d > s.batch.LastOffsetDelta() {
			return ErrStrayOffset
		}
		all = append(all, s.rec)
	}
	slices.SortStableFunc(all, func(a, b scannedRecord) int { return cmp.Compare(a.offsetDelta, b.offsetDelta) })
	for i := range all {
		s.rec = all[i]
		take(&s.rec)
	}
	return s.err
}

// appendWithDelta appends the current record with a new timestamp delta.
func (s *Scanner) appendWithDelta(dst []byte, delta int64) []byte {
	r := &s.rec
	if !r.canonical {
		s.parseGeneral()
		return appendRecord(dst, s.general.rec, delta, r.offsetDelta)
	}
	rest := s.records[r.rest:r.to]
	dst = binary.AppendVarint(dst, int64(1+varintSize(delta)+len(rest)))
	dst = append(dst, 0)
	dst = binary.AppendVarint(dst, delta)
	return append(dst, rest...)
}
