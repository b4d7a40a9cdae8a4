package storage

import (
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
)

// largestForLookup is largestTime for a search that passes most segments. It loads no index if the batches confirm the ends of the
// indexes. Retention does not use it: a deletion relies only on indexes that were checked in full.
func (s *Segment) largestForLookup() (index.TimeEntry, error) {
	if e, known := s.largestSoFar(); known {
		return e, nil
	}
	if e := s.confirmedLargest.Load(); e != nil {
		return *e, nil
	}
	if ends, err := index.ReadEnds(s.dir, s.base); err == nil && s.confirms(ends) {
		s.confirmedLargest.Store(&ends.Time)
		return ends.Time, nil
	}
	return s.largestTime() // it reads the same files, and repairs or reports their faults
}

// confirms makes the checks of checkLastTime and checkLargest: the last time entry matches its batch, and the last batches are no later.
func (s *Segment) confirms(ends index.Ends) bool {
	plausible := ends.Time.Timestamp > 0 && 0 <= ends.TimePos && ends.TimePos <= ends.LastPos && ends.LastPos < s.Size()
	if !plausible {
		return false
	}
	f, err := s.Acquire()
	if err != nil {
		return false
	}
	defer s.Release()
	scan := batchfile.ScanHeaders(f, ends.TimePos, s.Size(), batchfile.LocateChunk)
	defer scan.Close()
	matched := false
	for scan.Next() {
		ms := scan.Header.MaxTimestamp()
		if !matched && scan.Last >= ends.Time.Offset {
			if ms != ends.Time.Timestamp {
				return false
			}
			matched = true
			scan.NextPos = max(scan.NextPos, ends.LastPos)
		}
		if ms > ends.Time.Timestamp {
			return false
		}
	}
	return matched && scan.Err == nil && scan.Fault == nil
}
