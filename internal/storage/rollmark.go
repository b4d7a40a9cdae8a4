package storage

import (
	"errors"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A roll fsyncs the closed segment in the background. Until then an empty file BASE.rolled-END marks it (I30). Kafka ignores the
// file. Its name is durable before the next segment is created. A power cut in that time can do two kinds of harm:
//
//   - It can undo the trimming of the segment and the last entries of its indexes. The recovery point does not show that, because a flush
//     may have covered all records before the roll. So recovery does that work again.
//   - It can lose whole batches at the segment's end and keep the next segment. The gap would look like one of compaction, and could hide
//     an abort marker or make replicas diverge. So if END is the next segment's base offset, recovery ends the log at such a gap.
const rollMarkInfix = ".rolled-"

func rollMarkName(base, end Offset) string {
	return logfile.Name(base, rollMarkInfix) + logfile.Name(end, "")
}

func isRollMarkOf(name string, base Offset) bool {
	return strings.HasPrefix(name, logfile.Name(base, rollMarkInfix))
}

// markRoll marks the active segment for a roll at next. The log is locked.
func (l *Log) markRoll(next Offset) error {
	s, end := l.active.seg, next
	_, reachesNext, err := s.locate(l.active.file, next-1, s.size.Load())
	if vfs.Exhausted(err) {
		return l.diskError(err)
	}
	if err != nil { // a damaged or unreadable segment must still roll, to be repaired
		l.RequestScrub()
	}
	if !reachesNext {
		end = s.base // it may end anywhere
		if err := l.holdingAppends(l.syncBeforeGap); err != nil {
			return err
		}
	}
	name := rollMarkName(s.base, end)
	for _, earlier := range l.rollMarks { // a segment that was truncated since its last roll may now end elsewhere
		if earlier != name && isRollMarkOf(earlier, s.base) {
			if err := l.dir.Remove(earlier); err != nil {
				return l.diskError(err)
			}
		}
	}
	created, err := logfile.Touch(l.dir.FS, l.dir.Path(name))
	if created {
		l.rollMarks = append(l.rollMarks, name)
	}
	if err != nil {
		return l.diskError(err)
	}
	l.rollingMark = name
	err = l.holdingAppends(l.dir.Sync)
	l.rollingMark = ""
	if err != nil {
		return l.dirSyncError(err)
	}
	return nil
}

// finishedRollMarks returns the marks that a flush may remove if it begins now. mu is held.
func (l *Log) finishedRollMarks() []string {
	if i := slices.Index(l.rollMarks, l.rollingMark); i >= 0 {
		return l.rollMarks[:i]
	}
	return l.rollMarks
}

// syncBeforeGap fsyncs the active segment before a roll whose mark gives no end, if the log relies on the journal. A replay could not
// fill a gap before the next segment. appendMu is held.
func (l *Log) syncBeforeGap() error {
	if !l.trust.journaled() {
		return nil
	}
	if err := l.active.seg.sync(false); err != nil {
		return l.dirSyncError(err)
	}
	return nil
}

// hasRollMark reports whether the segment at base was closed and perhaps not fsynced since.
func (op *loader) hasRollMark(base Offset) bool {
	return slices.ContainsFunc(op.rollMarks, func(name string) bool { return isRollMarkOf(name, base) })
}

// finishRoll rebuilds the indexes of a marked segment whose records were fsynced, and trims it. It cuts no record: damage is left to the scrub.
func (op *loader) finishRoll(s *Segment, next Offset) error {
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	endIsKnown, end := slices.Contains(op.rollMarks, rollMarkName(s.base, next)), s.base
	if endIsKnown {
		end = next
	}
	x, scan, err := s.rebuildIndexes(f, end, errors.New("the segment was closed just before the shutdown"))
	if err != nil {
		return err
	}
	s.idx.Store(x)
	if scan.Fault == nil {
		return nil
	}
	if endIsKnown && (scan.NextPos == 0 || scan.Last+1 != next) {
		op.RequestScrub()
		return nil
	}
	s.size.Store(scan.NextPos)
	return cutDurably(f, scan.NextPos)
}
