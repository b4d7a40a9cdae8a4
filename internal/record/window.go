package record

import (
	"errors"
	"fmt"
	"io"
)

// windowBytes is how much of a compressed batch is in memory during validation. A record that fits is parsed in place,
// and a larger one is streamed.
const windowBytes = 64 << 10

// A window slides over a batch's records as they are decompressed. It covers all of an uncompressed batch.
type window struct {
	in    decompressor // nil for an uncompressed batch
	all   bool         // view reaches the end of the records
	view  []byte       // the bytes not yet consumed
	buf   []byte       // backs view, unless all records are in memory
	total int          // bytes decompressed so far
	limit int          // of total
	err   error        // what ended the input: io.EOF, a *FormatError or a *TooLargeError
}

// open starts at the first record of b.
func (w *window) open(b Batch, limit int) error {
	w.in, w.all, w.view, w.total, w.limit, w.err = nil, true, b.Payload(), 0, limit, io.EOF
	if b.Codec() == None {
		return nil
	}
	w.all, w.view, w.err = false, nil, nil
	if w.in, w.err = openDecompressor(b.Codec(), b.Payload()); w.err != nil {
		return w.err
	}
	if z, ok := w.in.(*zstdDecompressor); ok && z.stream == nil && len(z.block) <= limit { // it is all in memory already
		w.view, w.total, w.err = z.block, len(z.block), io.EOF
	}
	if w.buf == nil {
		w.buf = make([]byte, windowBytes)
	}
	return nil
}

func (w *window) close() {
	if w.in != nil {
		w.in.close()
	}
	w.in, w.view, w.err = nil, nil, nil
	if len(w.buf) > windowBytes {
		w.buf = nil
	}
}

// widen makes room for a record of this size, until close.
func (w *window) widen(size int) { w.buf = make([]byte, size) }

// ensure extends view to at least n bytes, up to the size of buf. It reports false if fewer are left.
func (w *window) ensure(n int) bool {
	if len(w.view) >= n {
		return true
	}
	if w.err != nil {
		return false
	}
	w.view = w.buf[:copy(w.buf, w.view)]
	for len(w.view) < n && w.err == nil {
		capacity := w.buf[len(w.view):min(len(w.buf), len(w.view)+w.limit-w.total+1)]
		var got int
		got, w.err = w.in.Read(capacity)
		w.total += got
		w.view = w.buf[:len(w.view)+got]
		if w.total > w.limit {
			w.err = &TooLargeError{Limit: w.limit}
		}
	}
	return len(w.view) >= n
}

// failed returns the error that ended the input, or nil at its regular end.
func (w *window) failed() error {
	if errors.Is(w.err, io.EOF) {
		return nil
	}
	return w.err
}

// atEnd reports whether all input was consumed without an error.
func (w *window) atEnd() bool { return !w.ensure(1) && w.failed() == nil }

// skip consumes n bytes and copies them to tee, which may be nil. It reports false if fewer are left.
func (w *window) skip(n int, tee io.Writer) (bool, error) {
	for n > 0 {
		if !w.ensure(1) {
			return false, nil
		}
		piece := w.view[:min(n, len(w.view))]
		if tee != nil {
			if _, err := tee.Write(piece); err != nil {
				return false, err
			}
		}
		w.view = w.view[len(piece):]
		n -= len(piece)
	}
	return true, nil
}

// A recordSummary is what validation needs to know of a record.
type recordSummary struct {
	timestampDelta int64
	offsetDelta    int32
	keySize        int32 // below 0: null
	valueSize      int32
	head           int // bytes of length, attributes and both deltas, which come first
	size           int // bytes of the whole record
}

// Kafka's messages for malformed records.
const (
	faultEnd       = "Incorrect declared batch size, premature EOF reached"
	faultRemaining = "Incorrect declared batch size, records still remaining in file"
	faultStructure = "Found invalid record structure"
)

func faultSize(size, remaining int) string {
	return fmt.Sprintf("Invalid record size: expected %d bytes in record payload, but instead the buffer has only %d remaining bytes.", size, remaining)
}

func faultHeaders(n int32) string {
	return fmt.Sprintf("Found invalid number of record headers %d", n)
}

func faultHeaderKey(n int32) string {
	return fmt.Sprintf("Invalid negative header key size %d", n)
}

func faultRead(size, read int) string {
	return fmt.Sprintf("Invalid record size: expected to read %d bytes in record payload, but instead read %d", size, read)
}

// next summarizes the next record, without consuming it. If whole is false, only its head is in the window, and the
// caller must use streamRecord. fault describes a malformed record; err means that the input failed.
func (w *window) next(s *recordSummary) (whole bool, fault string, err error) {
	const most = maxVarint32 + 1 + maxVarint64 + maxVarint32
	if len(w.view) < most {
		w.ensure(most)
	}
	size, n := varint32(w.view)
	if n == 0 {
		if err := w.failed(); err != nil {
			return false, "", err
		}
		if len(w.view) < maxVarint32 {
			return false, faultEnd, nil
		}
		return false, faultStructure, nil
	}
	if size < 1 {
		return false, faultStructure, nil
	}
	s.size = n + int(size)
	if len(w.view) < s.size && (w.all || s.size <= len(w.buf)) && !w.ensure(s.size) {
		if err := w.failed(); err != nil {
			return false, "", err
		}
		return false, faultSize(int(size), len(w.view)-n), nil
	}
	whole = len(w.view) >= s.size
	body := w.view[n:min(s.size, len(w.view))]
	if len(body) == 0 { // the input ends after the length of a large record
		return false, faultEnd, w.failed()
	}
	at := 1
	var k int
	if s.timestampDelta, k = varint64(body[at:]); k == 0 {
		return whole, faultStructure, nil
	}
	at += k
	if s.offsetDelta, k = varint32(body[at:]); k == 0 {
		return whole, faultStructure, nil
	}
	at += k
	s.head = n + at
	if whole {
		fault = s.fill(body, at)
	}
	return whole, fault, nil
}

// fill parses the rest of a record that is wholly in the window, from position at.
func (s *recordSummary) fill(body []byte, at int) (fault string) {
	var k int
	if s.keySize, k = varint32(body[at:]); k == 0 {
		return faultStructure
	}
	at += k + int(max(0, s.keySize))
	if at >= len(body) {
		return faultStructure
	}
	if s.valueSize, k = varint32(body[at:]); k == 0 {
		return faultStructure
	}
	at += k + int(max(0, s.valueSize))
	if at >= len(body) {
		return faultStructure
	}
	if body[at] == 0 && at+1 == len(body) { // no headers
		return ""
	}
	count, k := varint32(body[at:])
	if k == 0 {
		return faultStructure
	}
	return fillHeaders(body, at+k, count)
}

func fillHeaders(body []byte, at int, count int32) (fault string) {
	if count < 0 {
		return faultHeaders(count)
	}
	if int(count) > len(body)-at {
		return faultHeaders(count) + fmt.Sprintf(". %d is larger than the remaining size of the buffer", count)
	}
	for range count {
		for i := range 2 {
			size, k := varint32(body[at:])
			if k == 0 {
				return faultStructure
			}
			at += k
			if size < 0 && i == 0 {
				return faultHeaderKey(size)
			}
			if size > 0 {
				if int(size) > len(body)-at {
					return faultStructure
				}
				at += int(size)
			}
		}
	}
	if at != len(body) {
		return faultRead(len(body), at)
	}
	return ""
}

// streamRecord is fill for a record that is larger than the window, after its head was consumed. It copies every byte
// to tee, and fills ids. Both may be nil.
func (w *window) streamRecord(s *recordSummary, tee io.Writer, ids *schemaIDs) (fault string, err error) {
	var previous, latest []byte // the starts of the last two fields
	left := s.size - s.head
	number := func() (v int32, err error) {
		w.ensure(min(maxVarint32, left))
		v, n := varint32(w.view[:min(left, len(w.view))])
		if n == 0 {
			fault = faultStructure
			return 0, w.failed()
		}
		left -= n
		_, err = w.skip(n, tee)
		return v, err
	}
	field := func() (size int32, err error) {
		size, err = number()
		if ids != nil {
			previous, latest = latest, w.peekField(size)
		}
		if fault != "" || err != nil || size <= 0 {
			return size, err
		}
		if int(size) > left {
			fault = faultStructure
			return size, nil
		}
		left -= int(size)
		ok, err := w.skip(int(size), tee)
		if !ok && err == nil {
			fault, err = faultEnd, w.failed()
		}
		return size, err
	}
	if s.keySize, err = field(); fault != "" || err != nil {
		return fault, err
	}
	if s.valueSize, err = field(); fault != "" || err != nil {
		return fault, err
	}
	if ids != nil {
		ids.key.set(previous, true)
		ids.value.set(latest, true)
	}
	count, err := number()
	switch {
	case fault != "" || err != nil:
		return fault, err
	case count < 0:
		return faultHeaders(count), nil
	case int(count) > left:
		return faultHeaders(count) + fmt.Sprintf(". %d is larger than the remaining size of the buffer", count), nil
	}
	for range count {
		key, err := field()
		if fault != "" || err != nil {
			return fault, err
		}
		if key < 0 {
			return faultHeaderKey(key), nil
		}
		if _, err := field(); fault != "" || err != nil {
			return fault, err
		}
		if ids != nil {
			ids.applyHeader(previous, latest)
		}
	}
	if left != 0 {
		return faultRead(s.size, s.size-left), nil
	}
	return "", nil
}
