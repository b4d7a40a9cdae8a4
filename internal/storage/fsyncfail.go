package storage

import (
	"fmt"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// After a failed fsync Linux marks the unwritten pages clean and keeps serving them from memory. A later fsync skips them
// and succeeds. So a log that may have seen such a failure writes its unflushed bytes again when it opens.
// The failureMark carries that knowledge over a process restart.

// rewriteUnflushed writes the bytes beyond the recovery point again, and removes the failure mark. After a known failure it also
// makes the log's end durable: the fsync that failed may have been that of a truncation.
func (op *loader) rewriteUnflushed() error {
	segs := op.segments.Load()
	for i, s := range segs {
		if i+1 < len(segs) && segs[i+1].base <= op.recoveryPoint {
			continue
		}
		if err := op.rewriteSegment(s); err != nil {
			return fmt.Errorf("%s: %w", s.FileName(), err)
		}
	}
	if op.trust.found.afterFailure {
		if err := cutDurably(op.active.file, op.active.seg.size.Load()); err != nil {
			return fmt.Errorf("%s: %w", op.active.seg.FileName(), err)
		}
	}
	return op.trust.endFailure()
}

func (op *loader) rewriteSegment(s *Segment) error {
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	size := s.size.Load()
	b, ok, err := s.locate(f, op.recoveryPoint, size)
	if err != nil || !ok {
		return err
	}
	return logfile.Copy(f, b.Pos, f, b.Pos, size-b.Pos)
}
