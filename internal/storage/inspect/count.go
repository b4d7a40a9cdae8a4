package inspect

import (
	"io"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A segmentCount is the number of records in a closed segment. It is valid while the file has this size.
type segmentCount struct {
	size, records int64
	exact         bool // false if offsets of legacy message sets were counted
}

// countBatchMax bounds the decompressed size of a batch whose records are counted one by one.
const countBatchMax = 16 << 20

// A counter counts the records of a range of offsets.
type counter struct {
	l        *storage.Log
	from, to Offset
	left     int64 // bytes that may still be scanned
	n        int64
	exact    bool
}

// CountRecords counts the records at offsets in [from, to). An uncompacted log, and the active segment of any log,
// count one record per offset. Other segments are counted from their batch headers, without transaction markers, and
// cache their total. At most bytesMax bytes are scanned, and scanned says how many were. Beyond that limit, and for
// legacy message sets, offsets are counted instead and exact is false.
func CountRecords(l *storage.Log, from, to Offset, bytesMax int64) (n int64, exact bool, scanned int64, err error) {
	from, to = max(from, l.StartOffset()), min(to, l.EndOffset())
	if from >= to {
		return 0, true, 0, nil
	}
	if !l.Config().Compact {
		return int64(to - from), true, 0, nil
	}
	var c counter
	err = l.WithSegments(func(segs []*storage.Segment) error {
		c = counter{l: l, from: from, to: to, left: bytesMax, exact: true}
		return c.run(segs)
	})
	if err != nil {
		return 0, false, 0, err
	}
	return c.n, c.exact, bytesMax - c.left, nil
}

func (c *counter) run(segs []*storage.Segment) error {
	for i, s := range segs {
		if i == len(segs)-1 {
			if from := max(c.from, s.BaseOffset()); from < c.to {
				c.n += int64(c.to - from)
			}
			return nil
		}
		from, to := max(c.from, s.BaseOffset()), min(c.to, segs[i+1].BaseOffset())
		if from >= to {
			continue
		}
		if err := c.segment(s, from, to, to == segs[i+1].BaseOffset()); err != nil {
			return err
		}
	}
	return nil
}

// segment counts the records of a closed segment in [from, to). tail means that to is the segment's end.
func (c *counter) segment(s *storage.Segment, from, to Offset, tail bool) error {
	size := s.Size()
	whole := from == s.BaseOffset() && tail
	if whole {
		if known, ok := s.Memo().(segmentCount); ok && known.size == size {
			c.n, c.exact = c.n+known.records, c.exact && known.exact
			return nil
		}
	}
	f, err := s.Open()
	if err != nil {
		return err
	}
	defer f.Close()
	begin := int64(0)
	if from > s.BaseOffset() {
		b, ok, err := f.Locate(from)
		if err != nil || !ok {
			return err // no batch reaches that offset
		}
		begin = b.Pos
	}
	if size-begin > c.left {
		c.n, c.exact = c.n+int64(to-from), false
		return nil
	}
	c.left -= size - begin
	scan := batchfile.ScanHeaders(f, begin, size, logfile.ScanChunk)
	defer scan.Close()
	n, exact := int64(0), true
	for scan.Next() && scan.First < to {
		switch {
		case scan.Header.Magic() != 2:
			n, exact = n+int64(min(scan.Last+1, to)-max(scan.First, from)), false
		case record.Batch(scan.Header).IsControl():
		case scan.First >= from && scan.Last < to:
			n += int64(record.Batch(scan.Header).Count())
		default:
			some, err := countWithin(f, scan.Location, from, to)
			if err != nil {
				return err
			}
			n += some
		}
	}
	if scan.Err != nil {
		return scan.Err
	}
	if whole && scan.NextPos == size {
		s.SetMemo(segmentCount{size, n, exact})
	}
	c.n, c.exact = c.n+n, c.exact && exact
	return nil
}

// countWithin counts the records that a batch has in [from, to).
func countWithin(f io.ReaderAt, b batchfile.Location, from, to Offset) (n int64, err error) {
	e, buf, err := batchfile.ReadEntry(f, b)
	if err != nil {
		return 0, err
	}
	defer logfile.PutBuffer(buf)
	var r record.Reader
	if err := r.ResetEntry(e, countBatchMax); err != nil {
		return 0, err
	}
	for r.Next() {
		if o := r.Record().Offset; o >= from && o < to {
			n++
		}
	}
	return n, r.Err()
}
