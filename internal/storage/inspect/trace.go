package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
)

// A LookupTrace shows how a lookup reached its batch: the segment, the index searches and the scan.
type LookupTrace struct {
	Offset       Offset         `json:"offset"`
	Removed      bool           `json:"removed"` // the offset that was asked for has no record
	Segment      Offset         `json:"segment"` // base offset
	File         string         `json:"file"`
	FileBytes    int64          `json:"fileBytes"`
	TimeIndex    *index.Trace   `json:"timeIndex,omitempty"`
	OffsetIndex  index.Trace    `json:"offsetIndex"`
	Scanned      []ScannedBatch `json:"scanned"` // the last scannedMax; the last one is the result
	ScannedCount int            `json:"scannedCount"`
}

// A ScannedBatch is a batch whose header a lookup read.
type ScannedBatch struct {
	Pos          int64  `json:"position"`
	Bytes        int64  `json:"bytes"`
	BaseOffset   Offset `json:"baseOffset"`
	LastOffset   Offset `json:"lastOffset"`
	MaxTimestamp int64  `json:"maxTimestamp"`
}

const (
	scannedMax          = 100
	tracedBatchBytesMax = 64 << 20 // decompressed
)

// ErrOnlyRemote is the error of a trace below the local segments.
var ErrOnlyRemote = errors.New("only in remote storage, so there are no local files to search")

// TraceOffset traces a Log.Read that misses the cache of recent batches. It returns nil if there is no record below limit.
func TraceOffset(l *storage.Log, offset, limit Offset) (*LookupTrace, error) {
	next := offset
	for { // the first read runs even at the limit, to report an offset that is out of range
		e, err := firstLocalEntry(l, next, limit)
		if e == nil {
			return nil, err
		}
		var reader record.Reader
		err = cmp.Or(e.Check(), reader.ResetEntry(e, tracedBatchBytesMax))
		for err == nil && reader.Next() {
			if found := reader.Record().Offset; found >= offset {
				return trace(l, offset, found, limit, nil)
			}
		}
		if err = cmp.Or(err, reader.Err()); err != nil {
			return nil, err
		}
		next = max(next, e.LastOffset()) + 1 // compaction has emptied the batch, or its end
		if next >= limit {
			return nil, nil
		}
	}
}

// firstLocalEntry returns the first local batch that ends at or after an offset, or nil.
func firstLocalEntry(l *storage.Log, offset, limit Offset) (record.Entry, error) {
	d, err := readLocalBatch(l, offset, limit)
	if err != nil || d.Size == 0 {
		return nil, err
	}
	defer d.Release()
	batch := memory.ForBatch(int(d.Regions[0].Len))
	if _, err := d.Regions[0].File.ReadAt(batch, d.Regions[0].Pos); err != nil {
		return nil, err
	}
	return record.FirstEntry(batch)
}

func readLocalBatch(l *storage.Log, offset, limit Offset) (storage.Data, error) {
	deadline := time.Now().Add(storage.InspectWait)
	d, err := l.Read(offset, storage.ReadOptions{Limit: limit, MinOneBatch: true, RemoteDeadline: deadline})
	if err == nil && d.Size > 0 && d.Remote() {
		d.Release()
		err = fmt.Errorf("offset %d is %w", offset, ErrOnlyRemote)
	}
	return d, err
}

// TraceTime traces Log.OffsetForTime. It returns nil if there is no such record below limit.
func TraceTime(l *storage.Log, ms int64, limit Offset) (*LookupTrace, error) {
	found, err := l.OffsetForTime(ms)
	if err != nil || found.Offset < 0 {
		return nil, err
	}
	return trace(l, found.Offset, found.Offset, limit, &ms)
}

// trace shows how a lookup of offset reaches the record at found.
func trace(l *storage.Log, offset, found, limit Offset, ms *int64) (*LookupTrace, error) {
	d, err := readLocalBatch(l, found, limit)
	if err != nil || d.Size == 0 {
		return nil, err
	}
	defer d.Release()
	s, batch := d.Segment(), d.Regions[0]
	file, err := s.Open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	x, err := file.Index()
	if err != nil {
		return nil, err
	}
	t := &LookupTrace{
		Offset: found, Removed: found > offset, Segment: s.BaseOffset(), File: s.FileName(), FileBytes: s.Size(),
	}
	if ms != nil {
		times, err := x.TraceLookupTime(*ms)
		if err != nil {
			return nil, err
		}
		t.TimeIndex, offset = &times, max(Offset(times.Result), l.StartOffset())
	}
	if t.OffsetIndex, err = x.TraceLookup(max(offset, s.BaseOffset())); err != nil {
		return nil, err
	}
	scan := batchfile.ScanHeaders(batch.File, t.OffsetIndex.Result, batch.Pos+batch.Len, batchfile.LocateChunk)
	defer scan.Close()
	for scan.Next() {
		if t.ScannedCount++; t.ScannedCount > scannedMax {
			t.Scanned = t.Scanned[1:]
		}
		t.Scanned = append(t.Scanned, ScannedBatch{
			scan.Pos, scan.Size, scan.First, scan.Last, scan.Header.MaxTimestamp(),
		})
	}
	return t, cmp.Or(scan.Err, scan.Fault)
}

// FirstTimestampFrom returns the timestamp of the first batch with records in the local segments at or after base, or 0.
func FirstTimestampFrom(l *storage.Log, base Offset) (int64, error) {
	segs := l.LogSegments()
	for _, s := range segs[sort.Search(len(segs), func(i int) bool { return segs[i].BaseOffset() >= base }):] {
		if ms, err := s.OldestTimestamp(); err != nil || ms > 0 {
			return ms, err
		}
	}
	return 0, nil
}
