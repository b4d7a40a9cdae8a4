package storage

import (
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A roll fsyncs the closed segment in the background. A power cut in that time can lose whole batches at its end and keep
// the next segment. The gap would look like one of compaction, and could hide an abort marker or make replicas diverge.
//
// So until that fsync an empty file BASE.rolled-NEXT says that segment BASE ends exactly at offset NEXT, and recovery
// ends the log at such a gap. Kafka ignores the file. Its name is durable before the next segment is created.
const rollMarkInfix = ".rolled-"

func rollMarkName(base, next Offset) string {
	return logfile.Name(base, rollMarkInfix) + logfile.Name(next, "")
}

// markRoll creates the mark for a roll at next, if the active segment has unflushed records that end there. mu is held.
func (l *Log) markRoll(next Offset) error {
	if l.syncedEnd() >= next {
		return nil
	}
	s := l.active.seg
	if _, ok, err := s.locate(l.active.file, next-1, s.size.Load()); logfile.NeedsRebuild(err) {
		return l.syncUnmarked() // a damaged segment must still roll, to be repaired
	} else if err != nil {
		return l.diskError(err)
	} else if !ok {
		return l.syncUnmarked()
	}
	name := rollMarkName(s.base, next)
	created, err := logfile.Touch(l.dir.FS, l.dir.Path(name))
	if created {
		l.rollMarks = append(l.rollMarks, name)
	}
	if err != nil {
		return l.diskError(err)
	}
	if err := l.dir.Sync(); err != nil {
		return l.dirSyncError(err)
	}
	return nil
}

// syncUnmarked fsyncs the active segment before a roll without a mark, if the log relies on the journal. A replay could not fill a gap
// before the next segment. mu is held.
func (l *Log) syncUnmarked() error {
	if l.stream.Load() == nil {
		return nil
	}
	if err := l.active.seg.sync(false); err != nil {
		return l.dirSyncError(err)
	}
	return nil
}
