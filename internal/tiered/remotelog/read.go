package remotelog

import (
	"bytes"
	"cmp"
	"io"
	"math"
	"sort"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Reader reads the remote segments of one partition. At the deadline its calls return storage.ErrRemotePending.
type Reader interface {
	Index(deadline time.Time, s *Segment) (*Index, error)
	// ReadAt eventually succeeds if it is retried with the same range. Reads of changing ranges may all time out.
	ReadAt(deadline time.Time, s *Segment, p []byte, pos int64) error
	// ReadAhead announces sequential reads of the segments, starting at pos in the first.
	ReadAhead(segments []*Segment, pos int64)
	// Leave announces that the read from pos was the last one in s.
	Leave(s *Segment, pos int64)
}

// An Index is the offset, time and transaction index of a remote segment.
type Index struct {
	Entries []IndexEntry `json:"entries"`
	// Aborted are the aborted transactions that overlap the segment, wherever their markers are.
	Aborted []Abort `json:"aborted"`
}

// An IndexEntry points to a batch.
type IndexEntry struct {
	Position int64  `json:"position"`
	Offset   Offset `json:"offset"` // all earlier batches end below this offset
	Time     int64  `json:"time"`   // no earlier batch has a later timestamp
}

// An Abort is an aborted transaction.
type Abort struct {
	ProducerID int64  `json:"producer"`
	First      Offset `json:"first"`
	Last       Offset `json:"last"`
}

const (
	// ReadMax bounds the bytes of a remote read, which are held in memory. A single larger batch is still read whole.
	ReadMax = 4 << 20
	// defaultWait is the default of ReadOptions.RemoteDeadline.
	defaultWait       = 500 * time.Millisecond
	readAheadSegments = 8
)

func (l *Log) errorAt(offset Offset, err error) error {
	return &storage.RemoteError{Partition: l.local.Partition(), Offset: offset, Err: err}
}

// notRemote is the error for an offset that no remote segment holds. keeps I3
func (l *Log) notRemote(offset Offset) error {
	if l.segments.Load() == nil {
		return l.errorAt(offset, storage.ErrRemoteNotLoaded)
	}
	return l.errorAt(offset, storage.ErrNotRemote)
}

// A segmentFile is an io.ReaderAt for a remote segment, with the deadline of one read.
type segmentFile struct {
	offsetRange
	reader   Reader
	deadline time.Time
}

func (f segmentFile) ReadAt(p []byte, pos int64) (int, error) {
	if err := f.reader.ReadAt(f.deadline, f.Segment, p, pos); err != nil {
		return 0, err
	}
	return len(p), nil
}

// around returns the positions of the two index entries around the first batch that reaches both offset and the timestamp ms.
// If only one of the two restricts the search, the batch lies between the positions. Otherwise it may lie later.
func (f segmentFile) around(x *Index, offset Offset, ms int64) (from, to int64) {
	i := sort.Search(len(x.Entries), func(i int) bool { return x.Entries[i].Offset > offset && x.Entries[i].Time >= ms })
	if i > 0 {
		from = x.Entries[i-1].Position
	}
	if i < len(x.Entries) {
		return from, x.Entries[i].Position
	}
	return from, f.Bytes
}

// seek returns the first batch between two positions that reaches both offset and the timestamp ms. Its size is 0 if there is none.
func (f segmentFile) seek(in io.ReaderAt, from, to int64, offset Offset, ms int64) (batchfile.Location, error) {
	scan := batchfile.ScanHeaders(in, from, to, batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() && scan.Last < f.to {
		if scan.Last >= offset && scan.Header.MaxTimestamp() >= ms {
			return scan.Location, nil
		}
	}
	return batchfile.Location{}, cmp.Or(scan.Err, scan.Fault)
}

// load finds the batch that holds an offset, between two positions. If that batch is within o's size limit, content has it and the
// bytes after it. The caller passes buf to logfile.PutBuffer unless it is nil.
func (f segmentFile) load(
	from, to int64, offset Offset, o storage.ReadOptions,
) (first batchfile.Location, content []byte, buf *[]byte, err error) {
	size := min(o.MaxBytes, ReadMax)
	if !o.MinOneBatch {
		first, err = f.seek(f, from, to, offset, math.MinInt64)
		if err == nil && first.Size > 0 && first.Size <= o.MaxBytes {
			size = min(max(size, first.Size), f.Bytes-first.Pos)
			content, buf, err = f.readSpan(first.Pos, size, o)
		}
		return first, content, buf, err
	}
	// The consumer makes no progress without this batch. So it is read in a single call, which succeeds when it is retried.
	span := max(to-from, min(indexInterval+size, ReadMax, f.Bytes-from))
	if content, buf, err = f.readSpan(from, span, o); err != nil {
		return first, nil, nil, err
	}
	first, err = f.seek(bytes.NewReader(content), 0, to-from, offset, math.MinInt64)
	return first, content[first.Pos:min(span, first.Pos+max(size, first.Size))], buf, err
}

// readSpan reserves the memory of an unusually long read first. That wait does not count towards the deadline.
func (f segmentFile) readSpan(pos, size int64, o storage.ReadOptions) (content []byte, buf *[]byte, err error) {
	if size > ReadMax && o.Reserve != nil {
		left := time.Until(f.deadline)
		if err := o.Reserve(size); err != nil {
			return nil, nil, err
		}
		f.deadline = time.Now().Add(left)
	}
	return batchfile.ReadEntry(f, batchfile.Location{Pos: pos, Size: size})
}

// Read implements storage.RemoteTier.
func (l *Log) Read(offset Offset, o storage.ReadOptions) (storage.Data, error) {
	v := l.currentView()
	ranges := v.after(offset)
	if len(ranges) == 0 || ranges[0].from > offset {
		return storage.Data{}, l.notRemote(offset)
	}
	f := segmentFile{ranges[0], v.Reader, cmp.Or(o.RemoteDeadline, time.Now().Add(defaultWait))}
	x, err := f.reader.Index(f.deadline, f.Segment)
	if err != nil {
		return storage.Data{}, l.errorAt(offset, err)
	}
	from, to := f.around(x, offset, math.MinInt64)
	first, content, buf, err := f.load(from, to, offset, o)
	limit := min(o.Limit, f.to)
	hasBatch := err == nil && first.Size > 0 && first.Last < limit && buf != nil
	if !hasBatch {
		if buf != nil {
			logfile.PutBuffer(buf)
		}
		switch {
		case err != nil:
			return storage.Data{}, l.errorAt(offset, err)
		case first.Size == 0 && f.to < o.Limit: // a gap from a time when the topic was compacted
			return l.local.Read(f.to, o)
		}
		return storage.Data{First: offset, UpperBound: offset}, nil
	}
	if o.MaxBytes > batchfile.LocateChunk { // a smaller read only looks at one batch header, and needs no read-ahead
		var next []*Segment
		for _, r := range ranges[:min(len(ranges), readAheadSegments)] {
			if r.from < l.local.FirstBaseOffset() {
				next = append(next, r.Segment)
			}
		}
		v.Reader.ReadAhead(next, from)
	}
	d := storage.Data{First: first.First, FromRemote: &batches{buf, x.Aborted}}
	for {
		e, err := record.FirstEntry(content[d.Size:])
		if err != nil || e.LastOffset() >= limit { // an error means that content ends inside a batch
			break
		}
		d.Size += int64(len(e))
		d.UpperBound = e.LastOffset() + 1
	}
	if d.UpperBound >= f.to {
		v.Reader.Leave(f.Segment, from)
	}
	d.Regions = []vfs.Region{{File: vfs.Bytes(content), Len: d.Size}}
	return d, nil
}

// batches are the storage.RemoteBatches of one read.
type batches struct {
	buf    *[]byte
	aborts []Abort
}

func (b *batches) Release() { logfile.PutBuffer(b.buf) }

func (b *batches) Aborted(from, to Offset) []storage.AbortedTransaction {
	return overlapping(nil, b.aborts, from, to)
}

// overlapping appends to all the aborted transactions that overlap the offsets [from, to). aborts are ordered by their last offset.
func overlapping(all []storage.AbortedTransaction, aborts []Abort, from, to Offset) []storage.AbortedTransaction {
	for _, a := range aborts[sort.Search(len(aborts), func(i int) bool { return aborts[i].Last >= from }):] {
		if a.First < to {
			all = append(all, storage.AbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
		}
	}
	return all
}

// filesOf returns the remote segments that hold all offsets in [from, to).
func (l *Log) filesOf(from, to Offset, deadline time.Time) (files []segmentFile, _ error) {
	v := l.currentView()
	ranges, end := v.contiguous(from, to)
	if end < to {
		return nil, l.notRemote(end)
	}
	for _, r := range ranges {
		r.from, r.to = max(r.from, from), min(r.to, to)
		files = append(files, segmentFile{r, v.Reader, deadline})
	}
	return files, nil
}

// AbortedTransactions implements storage.RemoteTier. A transaction appears once for each segment that it overlaps.
func (l *Log) AbortedTransactions(from, to Offset) (all []storage.AbortedTransaction, _ error) {
	files, err := l.filesOf(from, to, time.Now().Add(defaultWait))
	for _, f := range files {
		x, err := f.reader.Index(f.deadline, f.Segment)
		if err != nil {
			return nil, l.errorAt(f.from, err)
		}
		all = overlapping(all, x.Aborted, f.from, f.to)
	}
	return all, err
}

// MaxTimestampAt returns the largest timestamp of the remote segment that holds an offset, without reading it.
// It returns false for an offset that is also local.
func (l *Log) MaxTimestampAt(offset Offset) (ms int64, ok bool) {
	ranges, _ := l.currentView().contiguous(offset, min(offset+1, l.local.FirstBaseOffset()))
	if len(ranges) == 0 {
		return 0, false
	}
	return ranges[0].MaxTimestamp, true
}

// OffsetForTime implements storage.RemoteTier.
func (l *Log) OffsetForTime(deadline time.Time, from, to Offset, ms int64) (storage.TimestampOffset, error) {
	files, err := l.filesOf(from, to, deadline)
	for _, f := range files {
		if f.MaxTimestamp < ms {
			continue
		}
		at, err := f.findTime(ms)
		if err != nil {
			return storage.NoOffset, l.errorAt(f.from, err)
		}
		if at.Offset >= 0 {
			return at, nil
		}
	}
	return storage.NoOffset, err
}

// findTime returns the first record of f's range with a timestamp of at least ms, or storage.NoOffset.
func (f segmentFile) findTime(ms int64) (storage.TimestampOffset, error) {
	x, err := f.reader.Index(f.deadline, f.Segment)
	if err != nil {
		return storage.NoOffset, err
	}
	from := f.from
	for {
		pos, _ := f.around(x, from, ms)
		b, err := f.seek(f, pos, f.Bytes, from, ms)
		if err != nil || b.Size == 0 {
			return storage.NoOffset, err
		}
		e, buf, err := batchfile.ReadEntry(f, b)
		if err != nil {
			return storage.NoOffset, err
		}
		at := storage.TimestampOffset{LeaderEpoch: e.LeaderEpoch()}
		at.Offset, at.Timestamp, err = e.FindTime(from, ms, record.DefaultDecompressMax)
		logfile.PutBuffer(buf)
		if err != nil || at.Offset >= 0 {
			return at, err
		}
		from = b.Last + 1
	}
}
