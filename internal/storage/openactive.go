package storage

import (
	"fmt"

	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// This file finds the end of the last segment while a log opens.

// activate makes the last segment the active one, and finds the log end offset. A segment that was not recovered is
// trusted up to its last index entry. The bytes after that must be whole batches.
func (op *loader) activate(s *Segment) error {
	f, err := s.Acquire() // released when another segment becomes active
	if err != nil {
		return err
	}
	op.active.activeSegment = activeSegment{seg: s, file: f}
	if !op.endKnown {
		if err := op.findCleanEnd(s); err != nil {
			return err
		}
	}
	x := s.idx.Load()
	if err := x.Activate(); err != nil {
		return err
	}
	s.ring.Store(new(tailRing))
	op.active.begin(activeSegment{seg: s, file: f, indexes: x})
	return nil
}

// findCleanEnd finds the end offset of a log that was closed cleanly.
func (op *loader) findCleanEnd(s *Segment) error {
	x, err := s.loadIndexes()
	if err == nil {
		var fault error
		if fault, err = op.tailFromIndex(s, x); fault != nil {
			return op.recoverActive(fault.Error())
		}
		op.intact = err == nil
	}
	if logfile.NeedsRebuild(err) {
		var scan batchfile.Scanner
		if x, scan, err = s.rebuildIndexes(op.active.file, s.base, err); err == nil {
			if scan.Fault != nil {
				return op.recoverActive(scan.Fault.Error())
			}
			op.end = s.base
			if scan.Size > 0 {
				op.end = scan.Last + 1
			}
		}
	}
	if err != nil {
		return err
	}
	if s.base < op.recoveryPoint && op.recoveryPoint < op.end {
		moved, err := op.lastBatchMoved(s)
		if err != nil {
			return err
		}
		if moved {
			op.intact = false
			return op.recoverActive(fmt.Sprintf("no batch ends at its recovery point %d", op.recoveryPoint))
		}
		if op.expected != nil { // it may be a file of another partition, which a repair finds out
			op.noteDamage(s, logfile.Damaged, fmt.Errorf("it ends at offset %d, but at %d when it was closed", op.end, op.recoveryPoint))
		}
	}
	// The file was cut between two batches. Such an entry would abort the transaction that its producer writes next.
	if s.txnList().LastOffset() >= op.end {
		op.intact = false
		return op.recoverActive(s.name(logfile.TxnIndexSuffix) + " names a marker beyond the end")
	}
	s.idx.Store(x)
	return nil
}

// lastBatchMoved is skipsRecoveryPoint for a log that was closed cleanly.
func (op *loader) lastBatchMoved(s *Segment) (moved bool, _ error) {
	scan := batchfile.ScanHeaders(op.active.file, 0, s.size.Load(), logfile.ScanChunk)
	defer scan.Close()
	for expect := s.base; scan.Next(); expect = scan.Last + 1 {
		moved = op.skipsRecoveryPoint(expect, scan.Location)
	}
	return moved, scan.Err
}

// recoverActive recovers the last segment although the shutdown was clean.
func (op *loader) recoverActive(fault string) error {
	segs := op.segments.Load()
	return op.recoverSegment(segs, len(segs)-1, false, "stopped cleanly, but: "+fault)
}

// tailFromIndex scans from the last index entry to the end of the file. fault means that those bytes are not whole
// batches in order.
func (op *loader) tailFromIndex(s *Segment, x *index.Set) (fault, err error) {
	last, indexed := x.LastOffset()
	from := int64(last.Pos)
	scan := batchfile.ScanHeaders(op.active.file, from, s.size.Load(), batchfile.LocateChunk)
	defer scan.Close()
	op.end = s.base
	newest := int64(-1)
	for scan.Next() {
		if scan.Pos == from && indexed && scan.Last != last.Offset {
			return nil, logfile.Malformed("%s: last entry (%d, %d) points to the batch of offset %d",
				s.name(logfile.IndexSuffix), last.Offset-s.base, last.Pos, scan.Last)
		}
		if scan.First < op.end {
			return fmt.Errorf("offset %d after %d at byte %d", scan.First, op.end-1, scan.Pos), nil
		}
		op.end = scan.Last + 1
		s.observe(scan.Header.MaxTimestamp(), scan.Last) // see checkLargest
		newest = max(newest, scan.Header.MaxTimestamp())
	}
	// Mostly the tail has the newest record, and the start needs no further read.
	if e, _ := x.LastTime(); e.Timestamp > newest && scan.Fault == nil && scan.Err == nil {
		return nil, s.checkLastTime(x, op.active.file)
	}
	return scan.Fault, scan.Err
}
