package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"sort"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A RemoteReader reads the remote segments of one partition. At the deadline its calls return ErrRemotePending.
type RemoteReader interface {
	Index(deadline time.Time, s *RemoteSegment) (*RemoteIndex, error)
	// ReadAt succeeds in the end if it is repeated with the same range. A series of different reads may never do so.
	ReadAt(deadline time.Time, s *RemoteSegment, p []byte, pos int64) error
	// ReadAhead announces reads from pos in the first segment on.
	ReadAhead(segments []*RemoteSegment, pos int64)
}

// A RemoteIndex is the offset, time and transaction index of a remote segment.
type RemoteIndex struct {
	Entries []RemoteIndexEntry `json:"entries"`
	// Aborted are the aborted transactions that overlap the segment, wherever their markers are.
	Aborted []RemoteAbort `json:"aborted"`
}

// A RemoteIndexEntry points to a batch.
type RemoteIndexEntry struct {
	Position int64  `json:"position"`
	Offset   Offset `json:"offset"` // all earlier batches are below it
	Time     int64  `json:"time"`   // no earlier batch has a later timestamp
}

// A RemoteAbort is an aborted transaction.
type RemoteAbort struct {
	ProducerID int64  `json:"producer"`
	First      Offset `json:"first"`
	Last       Offset `json:"last"`
}

// ErrRemotePending means that remote data is on its way, and a later call may find it.
var ErrRemotePending = errors.New("remote storage has not answered yet")

// A RemoteError is a failed read of records that are not on the local disk.
type RemoteError struct {
	Partition TopicPartition
	Offset    Offset
	Err       error
}

func (e *RemoteError) Error() string {
	return fmt.Sprintf("%s: offset %d in remote storage: %v", e.Partition, e.Offset, e.Err)
}
func (e *RemoteError) Unwrap() error { return e.Err }

const (
	// RemoteReadMax bounds the bytes of a remote read, which are held in memory. A larger batch is read whole.
	RemoteReadMax = 4 << 20
	// remoteWait is the default of ReadOptions.RemoteDeadline.
	remoteWait        = 500 * time.Millisecond
	readAheadSegments = 8
)

func (l *Log) notRemote(offset Offset) error {
	if l.remote.segments.Load() == nil {
		return &RemoteError{l.partition, offset, errors.New("__remote_log_metadata is not loaded yet")}
	}
	return &RemoteError{l.partition, offset, errors.New("__remote_log_metadata lists no segment for it that Quire can read")}
}

// A remoteFile is a remote segment for one read.
type remoteFile struct {
	remoteRange
	reader   RemoteReader
	deadline time.Time
}

func (f remoteFile) ReadAt(p []byte, pos int64) (int, error) {
	if err := f.reader.ReadAt(f.deadline, f.RemoteSegment, p, pos); err != nil {
		return 0, err
	}
	return len(p), nil
}

// around returns the positions between which the first batch lies that reaches both offset and ms, if only one of them matters.
// Otherwise the batch may lie later.
func (f remoteFile) around(x *RemoteIndex, offset Offset, ms int64) (from, to int64) {
	i := sort.Search(len(x.Entries), func(i int) bool { return x.Entries[i].Offset > offset && x.Entries[i].Time >= ms })
	if i > 0 {
		from = x.Entries[i-1].Position
	}
	if i < len(x.Entries) {
		return from, x.Entries[i].Position
	}
	return from, f.Bytes
}

// seek returns the first batch between two positions that reaches both offset and ms. Its size is 0 if there is none.
func (f remoteFile) seek(in io.ReaderAt, from, to int64, offset Offset, ms int64) (batchfile.Location, error) {
	scan := batchfile.ScanHeaders(in, from, to, batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() && scan.Last < f.to {
		if scan.Last >= offset && scan.Header.MaxTimestamp() >= ms {
			return scan.Location, nil
		}
	}
	return batchfile.Location{}, cmp.Or(scan.Err, scan.Fault)
}

// load finds the batch of an offset between two positions. If that is within o's size limit, content begins with it.
// The caller puts buf back unless it is nil.
func (f remoteFile) load(from, to int64, offset Offset, o ReadOptions) (first batchfile.Location, content []byte, buf *[]byte, err error) {
	size := min(o.MaxBytes, RemoteReadMax)
	if !o.MinOneBatch {
		if first, err = f.seek(f, from, to, offset, math.MinInt64); err == nil && first.Size > 0 && first.Size <= o.MaxBytes {
			content, buf, err = batchfile.ReadEntry(f, batchfile.Location{Pos: first.Pos, Size: min(max(size, first.Size), f.Bytes-first.Pos)})
		}
		return first, content, buf, err
	}
	// The caller's progress depends on this read, so it is a single call of the RemoteReader.
	span := max(to-from, min(remoteIndexInterval+size, RemoteReadMax, f.Bytes-from))
	if content, buf, err = batchfile.ReadEntry(f, batchfile.Location{Pos: from, Size: span}); err != nil {
		return first, nil, nil, err
	}
	first, err = f.seek(bytes.NewReader(content), 0, to-from, offset, math.MinInt64)
	return first, content[first.Pos:min(span, first.Pos+max(size, first.Size))], buf, err
}

// readRemote is read below the local segments.
func (l *Log) readRemote(offset Offset, o ReadOptions) (Data, error) {
	v := l.remoteView()
	ranges := v.after(offset)
	if len(ranges) == 0 || ranges[0].from > offset {
		return Data{}, l.notRemote(offset)
	}
	f := remoteFile{ranges[0], v.Reader, cmp.Or(o.RemoteDeadline, time.Now().Add(remoteWait))}
	x, err := f.reader.Index(f.deadline, f.RemoteSegment)
	if err != nil {
		return Data{}, &RemoteError{l.partition, offset, err}
	}
	from, to := f.around(x, offset, math.MinInt64)
	first, content, buf, err := f.load(from, to, offset, o)
	d, limit := Data{First: first.First, buffer: buf, remoteAborts: x.Aborted}, min(o.Limit, f.to)
	if err != nil || first.Size == 0 || first.Last >= limit || buf == nil {
		switch d.Release(); {
		case err != nil:
			return Data{}, &RemoteError{l.partition, offset, err}
		case first.Size == 0 && f.to < o.Limit: // a gap from a time when the topic was compacted
			return l.read(f.to, o)
		}
		return Data{First: offset, UpperBound: offset}, nil
	}
	if o.MaxBytes > batchfile.LocateChunk { // not just a look at one header
		var next []*RemoteSegment
		for _, r := range ranges[:min(len(ranges), readAheadSegments)] {
			if r.from < l.FirstBaseOffset() {
				next = append(next, r.RemoteSegment)
			}
		}
		v.Reader.ReadAhead(next, from)
	}
	for {
		e, err := record.FirstEntry(content[d.Size:])
		if err != nil || e.LastOffset() >= limit { // the error is that of a partial batch
			break
		}
		d.Size, d.UpperBound = d.Size+int64(len(e)), e.LastOffset()+1
	}
	d.Regions = []vfs.Region{{File: vfs.Bytes(content), Len: d.Size}}
	return d, nil
}

// Remote reports whether the data came from remote storage.
func (d *Data) Remote() bool { return d.buffer != nil }

// AbortedIn lists the aborted transactions that overlap the result of a read at offset.
func (l *Log) AbortedIn(d *Data, offset Offset) ([]AbortedTransaction, error) {
	if d.Remote() {
		return overlapping(nil, d.remoteAborts, offset, d.UpperBound), nil
	}
	return l.AbortedTransactions(offset, d.UpperBound)
}

func overlapping(all []AbortedTransaction, aborts []RemoteAbort, from, to Offset) []AbortedTransaction {
	for _, a := range aborts[sort.Search(len(aborts), func(i int) bool { return aborts[i].Last >= from }):] {
		if a.First < to {
			all = append(all, AbortedTransaction{a.ProducerID, a.First})
		}
	}
	return all
}

// remoteFiles returns the remote segments that hold all offsets in [from, to).
func (l *Log) remoteFiles(from, to Offset, deadline time.Time) (files []remoteFile, _ error) {
	if from >= to || !l.Tiered() {
		return nil, nil
	}
	v := l.remoteView()
	ranges, end := v.contiguous(from, to)
	if end < to {
		return nil, l.notRemote(end)
	}
	for _, r := range ranges {
		r.from, r.to = max(r.from, from), min(r.to, to)
		files = append(files, remoteFile{r, v.Reader, deadline})
	}
	return files, nil
}

// remoteAborted is AbortedTransactions below the local segments. A transaction appears once for each segment that it overlaps.
func (l *Log) remoteAborted(from, to Offset) (all []AbortedTransaction, _ error) {
	if from >= to {
		return nil, nil
	}
	files, err := l.remoteFiles(max(from, l.StartOffset()), to, time.Now().Add(remoteWait))
	for _, f := range files {
		x, err := f.reader.Index(f.deadline, f.RemoteSegment)
		if err != nil {
			return nil, &RemoteError{l.partition, f.from, err}
		}
		all = overlapping(all, x.Aborted, f.from, f.to)
	}
	return all, err
}

// RemoteLookupDeadline is the default deadline of a lookup by time.
func (l *Log) RemoteLookupDeadline(begin time.Time) time.Time {
	return begin.Add(time.Duration(min(l.config.Load().RemoteLookupMs, math.MaxInt32)) * time.Millisecond)
}

// RemoteMaxTimestamp returns the largest timestamp of the remote segment that holds an offset, without reading it.
// It is false for an offset that is also local.
func (l *Log) RemoteMaxTimestamp(offset Offset) (ms int64, ok bool) {
	ranges, _ := l.remoteView().contiguous(offset, min(offset+1, l.FirstBaseOffset()))
	if len(ranges) == 0 {
		return 0, false
	}
	return ranges[0].MaxTimestamp, true
}

// remoteTime finds the first record at or after ms.
func (l *Log) remoteTime(files []remoteFile, ms int64) (TimestampOffset, error) {
	for _, f := range files {
		if f.MaxTimestamp < ms {
			continue
		}
		if at, err := f.findTime(ms); err != nil {
			return noOffset, &RemoteError{l.partition, f.from, err}
		} else if at.Offset >= 0 {
			return at, nil
		}
	}
	return noOffset, nil
}

func (f remoteFile) findTime(ms int64) (TimestampOffset, error) {
	x, err := f.reader.Index(f.deadline, f.RemoteSegment)
	if err != nil {
		return noOffset, err
	}
	for from := f.from; ; {
		pos, _ := f.around(x, from, ms)
		b, err := f.seek(f, pos, f.Bytes, from, ms)
		if err != nil || b.Size == 0 {
			return noOffset, err
		}
		e, buf, err := batchfile.ReadEntry(f, b)
		if err != nil {
			return noOffset, err
		}
		at := TimestampOffset{LeaderEpoch: e.LeaderEpoch()}
		at.Offset, at.Timestamp, err = e.FindTime(from, ms, record.DefaultInflateMax)
		if logfile.PutBuffer(buf); err != nil || at.Offset >= 0 {
			return at, err
		}
		from = b.Last + 1
	}
}
