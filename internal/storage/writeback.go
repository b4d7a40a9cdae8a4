package storage

import (
	"errors"
	"os"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
)

// A log that uses the journal has the kernel write its active segment in small steps, long before the checkpoint fsyncs it. Otherwise
// a node under load has some 60 MB of dirty pages. Whatever writes those at once, such as another program's sync(2), stalls the journal.
// The steps double the disk's requests, so they pause while the journal is busy.
const (
	writebackStep = 64 << 10
	pageBytes     = 4 << 10
)

// startWriteback follows a write that made the active segment grow from one size to another.
func (w *activeWriter) startWriteback(from, to int64) {
	begin, end := stepStart(w.partition, from), stepStart(w.partition, to)
	if begin < end {
		vfs.StartWriteback(w.file, begin, end-begin)
	}
}

// writeBackActive has the kernel write all of the active segment. It waits for no lock of the log.
func (l *Log) writeBackActive() {
	segs := l.list()
	active := segs[len(segs)-1]
	f, err := active.Acquire()
	if err != nil {
		return // the flush that follows reports it
	}
	defer active.Release()
	vfs.StartWriteback(f, 0, active.Size())
}

// writeBackInSteps has the disk write what the active segment has got since the last flush, as background work.
func (l *Log) writeBackInSteps(hurry func() bool) error {
	l.mu.Lock()
	segs, unflushed := l.list(), int64(l.journaling.roundBytes)
	l.mu.Unlock()
	active := segs[len(segs)-1]
	size := active.Size()
	if unflushed <= vfs.StepMin {
		return nil
	}
	f, err := l.dir.FS.OpenFile(l.dir.Path(active.FileName()), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	if err := vfs.WriteBack(f, max(0, size-unflushed), size, hurry); err != nil {
		return errors.Join(l.fail(err), f.Close())
	}
	return f.Close()
}

// stepStart returns where the step that contains pos begins. The steps of each partition are shifted by some pages, so that
// partitions that grow at the same rate do not complete theirs together.
func stepStart(partition int32, pos int64) int64 {
	shift := int64(partition) * pageBytes % writebackStep
	return max(0, pos-(pos+shift)%writebackStep)
}

// PostponeFlush makes an append of that size only fill the page cache, until resume is called. It returns nil if the append would be
// a part of a write for which other logs wait.
func (l *Log) PostponeFlush(bytes int) (resume func()) {
	j := l.journal()
	if bytes <= journal.LargeRoundBytes || l.config.Load().EarlyWriteback || j == nil || j.HasRounds() {
		return nil
	}
	l.journaling.postponed.Add(1)
	return func() {
		l.journaling.postponed.Add(-1)
		l.flushUnjournaled()
	}
}
