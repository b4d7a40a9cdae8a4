package storage

import (
	"bytes"
	"io"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A replica uses the marks of its log to vouch, after a restart, for the records that it has acknowledged. marks.go has their rules.

// LostFlushed reports whether OpenLog found a loss that no power cut explains: of all segments, or of records below the
// recovery point.
func (l *Log) LostFlushed() bool { return l.lostFlushed }

// LossMarked returns what SetLossMark last stored, also in an earlier run.
func (l *Log) LossMarked() bool { return l.marks.has(lossMark) }

// SetLossMark durably records that the log lost committed records, or that this no longer matters. A loss implies StopVouching.
func (l *Log) SetLossMark(marked bool) error {
	if err := l.setMark(lossMark, marked); err != nil || !marked {
		return err
	}
	return l.StopVouching()
}

// StopVouching removes every mark which says that the log has all records that it acknowledged.
func (l *Log) StopVouching() error {
	for m := range markCount {
		if markRules[m].loss {
			continue
		}
		if err := l.setMark(m, false); err != nil {
			return err
		}
	}
	return nil
}

// FsyncMarked returns what SetFsyncMark last stored, also in an earlier run.
func (l *Log) FsyncMarked() bool { return l.marks.has(fsyncMark) }

// SetFsyncMark durably records whether the log has fsynced every record that it acknowledged.
func (l *Log) SetFsyncMark(marked bool) error { return l.setMark(fsyncMark, marked) }

// CacheMarked reports whether the log has lost no write since MarkCached was called, in this run or an earlier one.
func (l *Log) CacheMarked() bool { return l.marks.has(cacheMark) }

// MarkCached records that the log has every record that it acknowledged.
func (l *Log) MarkCached() error { return l.setMark(cacheMark, true) }

// setMark takes no lock if nothing changes.
func (l *Log) setMark(m mark, marked bool) error {
	if l.marks.has(m) == marked {
		return nil
	}
	l.lockFiles()
	defer l.unlockFiles()
	if err := l.usable(); err != nil {
		return err
	}
	if marked {
		return l.diskError(l.unlocked(func() error { return l.marks.add(m) }))
	}
	return l.diskError(l.unlocked(func() error { return l.marks.remove(m) }))
}

// loadMarks precedes the recovery of any segment.
func (op *loader) loadMarks() error {
	if err := op.marks.load(op.files.marks); err != nil {
		return err
	}
	op.afterFailure = op.afterFailure || op.marks.has(failureMark)
	if op.afterFailure {
		return op.marks.distrustCache()
	}
	return nil
}

// distrustCache is called before a segment of size bytes is cut at pos. A failed writeback can leave such bytes without a reboot.
func (op *loader) distrustCache(f io.ReaderAt, pos, size int64) error {
	if op.config.Load().Preallocate && pos < size {
		header := make([]byte, min(record.HeaderSize, size-pos))
		if err := logfile.ReadFull(f, header, pos); err != nil || len(bytes.TrimLeft(header, "\x00")) == 0 {
			return err // no write has begun there
		}
	}
	return op.diskError(op.marks.distrustCache())
}
