package record

import (
	"cmp"
	"encoding/binary"
	"io"
	"slices"
)

// scannedWholeMax is the most that a Scanner decompresses into memory. It streams a larger batch, as Validate does, and so can scan
// and rewrite every batch that Validate has accepted.
const scannedWholeMax = hugeBufferBytes

// ScannerBytes is about the most that a Scanner takes to rewrite a compressed batch, with the garbage of its growing buffers.
const ScannerBytes = 5 * scannedWholeMax

// heldKeyMax is how much a Scanner that streams keeps of a key.
const heldKeyMax = 1 << 20

// A recordStream is the input of a Scanner that streams.
type recordStream struct {
	window
	record recordSummary
	key    keyWriter
}

// A keyWriter receives a record from its key's length on, and picks out the key.
type keyWriter struct {
	skip, left int       // bytes still to come of the length, and of the key
	held       []byte    // up to heldKeyMax
	whole      io.Writer // receives all of the key
}

func (w *keyWriter) Write(p []byte) (int, error) {
	skipped := min(w.skip, len(p))
	part := p[skipped:min(len(p), skipped+w.left)]
	w.skip -= skipped
	w.left -= len(part)
	w.held = append(w.held, part[:min(len(part), heldKeyMax-len(w.held))]...)
	_, err := w.whole.Write(part)
	return len(p), err
}

// KeyIsCut reports whether Key returns only the start of the current key. See Scanner.LongKey.
func (s *Scanner) KeyIsCut() bool { return s.stream != nil && s.stream.record.keySize > heldKeyMax }

func asFormatError(fault string, err error) error {
	if err == nil && fault != "" {
		return &FormatError{fault}
	}
	return err
}

func (s *Scanner) rewindStream() error {
	s.stream.close()
	s.index = 0
	return s.fail(s.stream.open(s.batch, s.stream.limit))
}

// readHead consumes the next record up to its key.
func (s *Scanner) readHead() error {
	in := s.stream
	_, fault, err := in.next(&in.record)
	if err := asFormatError(fault, err); err != nil {
		return err
	}
	in.view = in.view[in.record.head:]
	s.rec = scannedRecord{timeDelta: in.record.timestampDelta, offsetDelta: in.record.offsetDelta}
	s.index++
	return nil
}

// readRest consumes the rest of the record, and keeps its key.
func (s *Scanner) readRest() error {
	in := s.stream
	in.ensure(maxVarint32)
	keySize, n := varint32(in.view)
	held := slices.Grow(in.key.held[:0], 1) // an empty key is not nil
	in.key = keyWriter{skip: n, left: int(max(keySize, 0)), held: held, whole: io.Discard}
	if keySize > heldKeyMax && s.LongKey != nil {
		in.key.whole = s.LongKey()
	}
	if err := asFormatError(in.streamRecord(&in.record, &in.key, nil)); err != nil {
		return err
	}
	if keySize >= 0 {
		s.rec.key = in.key.held
	}
	s.rec.hasValue = in.record.valueSize >= 0
	return nil
}

func (s *Scanner) nextStreamed() bool {
	if s.index < s.batch.Count() {
		return s.fail(s.readHead()) == nil && s.fail(s.readRest()) == nil
	}
	if s.stream.in != nil && !s.stream.atEnd() {
		s.err = asFormatError(faultRemaining, s.stream.failed())
	}
	s.stream.close() // other decompressors may wait for its window
	return false
}

// rewriteStreamed reads the batch twice, because keep can decide about a record only when the stream has passed it.
func (s *Scanner) rewriteStreamed(dst []byte, h header, keep func(*Scanner) bool) ([]byte, error) {
	defer s.stream.close()
	kept, err := s.chooseStreamed(keep)
	if err != nil {
		return dst, err
	}
	out, err := openCompressor(s.batch.Codec(), cmp.Or(s.Level, DefaultLevel), append(dst, make([]byte, HeaderSize)...))
	if err != nil {
		return dst, err
	}
	copyErr := s.copyStreamed(out, &h, kept)
	whole, err := out.finish()
	if err := cmp.Or(copyErr, err); err != nil {
		return dst, err
	}
	return finishRewrite(whole, len(dst), h)
}

// chooseStreamed returns a bit for each record, which is set if the record is kept.
func (s *Scanner) chooseStreamed(keep func(*Scanner) bool) (kept []uint64, _ error) {
	if err := s.rewindStream(); err != nil {
		return nil, err
	}
	last := int32(-1)
	for s.Next() {
		if s.Index()%64 == 0 {
			kept = append(kept, 0)
		}
		if !keep(s) {
			continue
		}
		if s.rec.offsetDelta <= last || s.rec.offsetDelta > s.batch.LastOffsetDelta() { // no broker stores such a compressed batch
			return nil, ErrStrayOffset
		}
		last = s.rec.offsetDelta
		kept[s.Index()/64] |= 1 << (s.Index() % 64)
	}
	if last < 0 {
		return nil, cmp.Or(s.err, errNoneKept)
	}
	return kept, s.err
}

// copyStreamed writes the kept records to out, and counts them in h.
func (s *Scanner) copyStreamed(out io.Writer, h *header, kept []uint64) error {
	if err := s.rewindStream(); err != nil {
		return err
	}
	in := s.stream
	var head []byte
	for i := range s.batch.Count() {
		if err := s.readHead(); err != nil {
			return err
		}
		to := io.Discard
		if kept[i/64]&(1<<(i%64)) != 0 {
			timeDelta, offsetDelta := h.addRecord(s.timestamp()), int64(s.rec.offsetDelta)
			size := 1 + varintSize(timeDelta) + varintSize(offsetDelta) + in.record.size - in.record.head
			head = append(binary.AppendVarint(head[:0], int64(size)), 0)
			head = binary.AppendVarint(binary.AppendVarint(head, timeDelta), offsetDelta)
			if _, err := out.Write(head); err != nil {
				return err
			}
			to = out
		}
		if err := asFormatError(in.streamRecord(&in.record, to, nil)); err != nil {
			return err
		}
	}
	return nil
}
