package storage

import (
	"errors"
	"io"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An erasure leaves batches without records, and some consumers cannot read past those. See docs/decisions/0048.

const (
	// skipReadBytes is the size of the reads that look for the next record.
	skipReadBytes = 1 << 20
	// lastRecordSearchMax bounds the decompressed size of a batch whose last record is looked for.
	lastRecordSearchMax = 256 << 20
)

// Records is the result of ReadRecords.
type Records struct {
	Data
	// Skipped means that batches were left out.
	Skipped bool
	// Exhausted means that only batches without a record to return lie below the limit. Data is then the last of them.
	Exhausted bool
}

// An emptyRun is consecutive batches that have no record from an offset on. A log remembers the last one, because a consumer
// at the end of an erased log asks for it again and again.
type emptyRun struct {
	from, to    Offset
	lastBatch   Offset // its base offset
	truncations uint64 // of the log, before the run was read
}

// ReadRecords is Log.Read without the empty batches. It begins with the first batch that has a record at or after offset,
// in whichever segment or tier that is. keeps I26
func ReadRecords(l *Log, offset Offset, o ReadOptions) (Records, error) {
	for from := offset; ; {
		d, err := l.Read(from, o)
		if err != nil || d.Size == 0 {
			return Records{Data: d}, err
		}
		spent, err := beginsWithoutRecord(&d, from)
		if err != nil {
			d.Release()
			return Records{}, err
		}
		if !spent {
			r := Records{Data: d, Skipped: from > offset}
			if o.NoEmptyBatch || r.Skipped || d.Remote() || WasFiltered(l) {
				err = r.dropEmptyBatches()
			}
			if err != nil {
				r.Release()
			}
			return r, err
		}
		d.Release()
		run, more, err := findEmptyRun(l, from, o)
		if err != nil {
			return Records{}, err
		}
		if !more {
			d, err = l.Read(max(run.lastBatch, from), o)
			return Records{Data: d, Skipped: true, Exhausted: true}, err
		}
		if run.to == from { // the log was truncated meanwhile
			return Records{}, nil
		}
		from = run.to
	}
}

func isEmptyBatch(header record.Entry) bool {
	return header.Magic() == 2 && header.Batch().Count() == 0
}

// eachBatchWithRecords visits the headers of the batches that are not empty and begin at or before a position,
// until visit returns false.
func (s *Segment) eachBatchWithRecords(lastPos int64, visit func(header record.Entry) bool) error {
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	scan := batchfile.ScanHeaders(f, 0, s.Size(), batchfile.LocateChunk)
	defer scan.Close()
	for nextHeader(&scan) && scan.Pos <= lastPos {
		if !isEmptyBatch(scan.Header) && !visit(scan.Header) {
			break
		}
	}
	if errors.Is(scan.Err, io.ErrUnexpectedEOF) {
		return ErrSegmentGone // truncated
	}
	return scan.Err // a read or a scrub reports corruption
}

// OldestTimestamp is FirstBatchTimestamp without the empty batches, which keep the timestamp of the records that they had.
// It is 0 if the first skipReadBytes of the segment have no record.
func (s *Segment) OldestTimestamp() (ms int64, err error) {
	if s.Size() == 0 {
		return 0, nil
	}
	err = s.eachBatchWithRecords(skipReadBytes, func(header record.Entry) bool {
		ms = max(header.MaxTimestamp(), 0)
		return false
	})
	return ms, err
}

// WasFiltered reports whether records were filtered from a log, or from one that it has copied. Other logs have an empty batch only
// now and then, as in Kafka, so their reads are not searched beyond the first batch.
func WasFiltered(l *Log) bool { return l.config.Load().Filter != nil || l.filter.marked() }

// markEmptyBatches makes WasFiltered true for good, before a follower or a restore writes an empty batch. The filter may have
// been forgotten, or be of another cluster. mu is held.
func (f *filterState) markEmptyBatches() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.marked() {
		return nil
	}
	return f.write(filterMark{})
}

// mayHaveEmptyBatches is false for what this process has written after a segment's last empty batch.
func mayHaveEmptyBatches(d *Data) bool {
	r := d.Regions[0]
	_, inSegment := r.File.(*vfs.View) // otherwise it is remote, or was filtered in memory
	return !inSegment || r.Pos < d.held.emptyBelow.Load()
}

// scanRegion returns a scanner for nextHeader.
func scanRegion(r vfs.Region) batchfile.Scanner {
	return batchfile.ScanHeaders(r.File, r.Pos, r.Pos+r.Len, batchfile.LocateChunk)
}

// nextHeader reads ahead only among small batches, where one read finds several headers.
func nextHeader(scan *batchfile.Scanner) bool {
	scan.Chunk = record.HeaderSize
	if scan.Size > 0 && scan.Size < batchfile.LocateChunk/4 {
		scan.Chunk = batchfile.LocateChunk
	}
	return scan.Next()
}

// beginsWithoutRecord reports whether the first batch of a read has no record at or after offset.
func beginsWithoutRecord(d *Data, offset Offset) (bool, error) {
	if offset <= d.First && !mayHaveEmptyBatches(d) {
		return false, nil
	}
	scan := scanRegion(d.Regions[0])
	defer scan.Close()
	if !nextHeader(&scan) {
		return false, scan.Err
	}
	has, err := hasRecordFrom(d.Regions[0].File, &scan, offset)
	return !has, err
}

// hasRecordFrom reports whether the scanner's batch has a record at or after offset. One that cannot be decoded is taken to
// have one, so that its consumer gets it and reports it.
func hasRecordFrom(f vfs.File, scan *batchfile.Scanner, offset Offset) (bool, error) {
	if scan.Header.Magic() < 2 {
		return true, nil
	}
	count := Offset(scan.Header.Batch().Count())
	if count == 0 {
		return false, nil
	}
	if count > offset-scan.First { // they do not all fit below offset
		return true, nil
	}
	e, buf, err := batchfile.ReadEntry(f, scan.Location)
	if err != nil {
		return false, err
	}
	defer logfile.PutBuffer(buf)
	var records record.Scanner
	defer records.Close()
	if e.Check() != nil || records.Reset(e.Batch(), lastRecordSearchMax) != nil {
		return true, nil
	}
	for records.Next() {
		if records.Offset() >= offset {
			return true, nil
		}
	}
	return records.Err() != nil, nil
}

// findEmptyRun returns the batches from offset on that have no record at or after it, and whether another batch follows
// below the limit.
func findEmptyRun(l *Log, offset Offset, o ReadOptions) (run emptyRun, more bool, _ error) {
	run = emptyRun{from: offset, to: offset, lastBatch: offset, truncations: l.truncations.Load()}
	known := l.filter.emptyRun.Load()
	if known != nil && known.truncations == run.truncations && known.from <= offset && offset < known.to && known.to <= o.Limit {
		run = *known
	}
	defer func() { l.filter.emptyRun.Store(new(run)) }() // also after ErrRemotePending, so that the next read gets further
	o.MaxBytes, o.MinOneBatch = skipReadBytes, true
	for !more {
		d, err := l.Read(run.to, o)
		if err != nil || d.Size == 0 {
			return run, false, err
		}
		more, err = run.extend(d.Regions[0])
		d.Release()
		if err != nil {
			return run, false, err
		}
	}
	return run, true, nil
}

// extend adds the batches that a region begins with, and reports whether the run ends in the region.
func (run *emptyRun) extend(r vfs.Region) (ends bool, _ error) {
	scan := scanRegion(r)
	defer scan.Close()
	before := run.to
	for nextHeader(&scan) {
		has, err := hasRecordFrom(r.File, &scan, run.to)
		if has || err != nil {
			return true, err
		}
		run.to, run.lastBatch = max(run.to, scan.Last+1), scan.First
	}
	return run.to == before, scan.Err // a corrupt batch ends it too
}

// dropEmptyBatches cuts them out of a read, which then has several regions.
func (r *Records) dropEmptyBatches() error {
	if !mayHaveEmptyBatches(&r.Data) {
		return nil
	}
	all := r.Regions[0]
	scan := scanRegion(all)
	defer scan.Close()
	var kept []vfs.Region
	from, size := all.Pos, int64(0)
	keepUpTo := func(pos int64) {
		if pos > from {
			kept = append(kept, vfs.Region{File: all.File, Pos: from, Len: pos - from})
			size += pos - from
		}
	}
	for nextHeader(&scan) {
		if isEmptyBatch(scan.Header) {
			keepUpTo(scan.Pos)
			from = scan.NextPos
		}
	}
	if scan.Err != nil || from == all.Pos {
		return scan.Err
	}
	keepUpTo(all.Pos + all.Len)
	r.Regions, r.Size, r.Skipped = kept, size, true
	return nil
}

// Aborted is Log.AbortedIn. If batches were skipped, each transaction is said to begin at its first batch in the result.
// KafkaJS takes only one transaction from the list for each record, so one without records would make it miss the next.
func (r *Records) Aborted(l *Log, offset Offset) ([]AbortedTransaction, error) {
	if !r.Skipped {
		return l.AbortedIn(&r.Data, offset)
	}
	all, err := l.AbortedIn(&r.Data, max(offset, r.First))
	if err != nil || len(all) == 0 {
		return nil, err
	}
	waiting := map[int64][]Offset{} // the first offsets of each producer's transactions, ascending
	for _, t := range all {
		waiting[t.ProducerID] = append(waiting[t.ProducerID], t.FirstOffset)
	}
	var aborted []AbortedTransaction
	for _, region := range r.Regions {
		scan := scanRegion(region)
		for nextHeader(&scan) {
			if scan.Header.Magic() < 2 || !scan.Header.Batch().IsTransactional() {
				continue
			}
			producer := scan.Header.Batch().ProducerID()
			firsts := waiting[producer]
			begun, _ := slices.BinarySearch(firsts, scan.Last+1)
			if begun > 0 {
				aborted = append(aborted, AbortedTransaction{producer, scan.First})
				waiting[producer] = firsts[begun:]
			}
		}
		scan.Close()
		if scan.Err != nil {
			return nil, scan.Err
		}
	}
	return aborted, nil
}
