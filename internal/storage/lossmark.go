package storage

import "github.com/quire-log/quire/internal/storage/logfile"

// lossMarkName is an empty file that records that the log lost committed records. The checkpoints that showed the
// loss are soon rewritten, and after a restart the log would pass for complete.
const lossMarkName = ".quire-lost-records"

// LostFlushed reports whether OpenLog found a loss that no power cut explains: of all segments, or of records below the
// recovery point.
func (l *Log) LostFlushed() bool { return l.lostFlushed }

// LossMarked returns what SetLossMark last stored, also in an earlier run.
func (l *Log) LossMarked() bool { return l.lossMarked.Load() }

// SetLossMark durably records that the log lost committed records, or that this no longer matters.
func (l *Log) SetLossMark(marked bool) (err error) {
	if l.LossMarked() == marked {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if marked {
		_, err = logfile.Touch(l.dir.FS, l.dir.Path(lossMarkName))
	} else {
		err = l.dir.Remove(lossMarkName)
	}
	if err == nil {
		err = l.dir.Sync()
	}
	if err != nil {
		return l.diskError(err)
	}
	l.lossMarked.Store(marked)
	return nil
}
