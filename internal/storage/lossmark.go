package storage

import (
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// These empty files keep what a replica knows of its log across a restart.
const (
	// lossMarkName records that the log lost committed records. The checkpoints that showed the loss are soon rewritten, and after a
	// restart the log would pass for complete.
	lossMarkName = ".quire-lost-records"
	// fsyncMarkName records that the log has fsynced every record that it acknowledged. Kafka and older releases may run
	// without fsync, so it has a name that they remove, as logfile.SegmentList has.
	fsyncMarkName = "09223372036854775807.fsynced" + logfile.CleanedSuffix
)

// LostFlushed reports whether OpenLog found a loss that no power cut explains: of all segments, or of records below the
// recovery point.
func (l *Log) LostFlushed() bool { return l.lostFlushed }

// LossMarked returns what SetLossMark last stored, also in an earlier run.
func (l *Log) LossMarked() bool { return l.lossMarked.Load() }

// SetLossMark durably records that the log lost committed records, or that this no longer matters. A loss implies StopVouching.
func (l *Log) SetLossMark(marked bool) error {
	if err := l.setMark(lossMarkName, &l.lossMarked, marked); err != nil || !marked {
		return err
	}
	return l.StopVouching()
}

// StopVouching removes every mark which says that the log has all records that it acknowledged.
func (l *Log) StopVouching() error {
	if err := l.SetFsyncMark(false); err != nil || (!l.CacheMarked() && !l.IdleMarked()) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.dropUnflushedMarks()
}

// FsyncMarked returns what SetFsyncMark last stored, also in an earlier run.
func (l *Log) FsyncMarked() bool { return l.fsyncMarked.Load() }

// SetFsyncMark durably records whether the log has fsynced every record that it acknowledged.
func (l *Log) SetFsyncMark(marked bool) error {
	return l.setMark(fsyncMarkName, &l.fsyncMarked, marked)
}

func (l *Log) setMark(name string, exists *atomic.Bool, marked bool) error {
	if exists.Load() == marked {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	return l.storeMark(name, exists, marked)
}

// storeMark is setMark with mu held.
func (l *Log) storeMark(name string, exists *atomic.Bool, marked bool) (err error) {
	if marked {
		_, err = logfile.Touch(l.dir.FS, l.dir.Path(name))
	} else {
		err = l.dir.Remove(name)
	}
	if err == nil {
		err = l.dir.Sync()
	}
	if err != nil {
		return l.diskError(err)
	}
	exists.Store(marked)
	return nil
}
