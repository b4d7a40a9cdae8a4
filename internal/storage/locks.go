package storage

import (
	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/lock"
)

// locks are those of a log, in the order in which they are taken. They keep I42.
//
// "The log is locked" means that appendMu and mu are held, and "its files are locked" that filesMu is held too.
type locks struct {
	// syncMu is held during a flush. It keeps a move from switching directories meanwhile.
	syncMu lock.Mutex
	// filesMu orders the changes of the log's files, other than appends, rolls and flushes. It is held during their fsyncs.
	filesMu lock.Mutex
	// appendMu is held by an append or a roll, and by whatever must not run in the middle of one.
	appendMu lock.Brief
	// mu guards the log's state in memory. Whoever only reads that, or publishes a flush, takes no other lock. It is held during writes.
	mu lock.Brief

	stops int // calls of stopFor that have not ended; guarded by appendMu
}

// These are the exceptions of I42.
const (
	forAppend     lock.Excuse = "the next append needs this fsync"
	forOpening    lock.Excuse = "nobody else has the log yet"
	forClosing    lock.Excuse = "the log takes no further append"
	forTruncation lock.Excuse = "the next append belongs after the cut"
	forMove       lock.Excuse = "the copy must be complete when it takes over"
	forRepair     lock.Excuse = "appends and reads rely on what damage has made unknown"
	forFullDisk   lock.Excuse = "the files of the active segment are reused"
)

// lock excludes appends and rolls. The list of segments may be in the middle of a deletion or a swap.
func (l *Log) lock() {
	l.appendMu.Lock()
	l.mu.Lock()
}

// unlock undoes lock. Builds with invariants first check those that need no I/O.
func (l *Log) unlock() {
	defer l.appendMu.Unlock()
	defer l.mu.Unlock()
	if invariants.Enabled && l.usable() == nil {
		l.checkInvariants()
	}
}

// lockFiles waits for the running change of the log's files, and then locks the log.
func (l *Log) lockFiles() {
	lock.CheckFsync()
	l.filesMu.Lock()
	l.lock()
}

func (l *Log) unlockFiles() {
	defer l.filesMu.Unlock()
	l.unlock()
}

// unlocked runs a step that waits for the disk. The log's files are locked, and only filesMu is held during the step. So the log may get
// appends, rolls, flushes, leader epochs and a higher start offset meanwhile, or fail. Nothing else changes.
func (l *Log) unlocked(step func() error) error {
	if l.stops == 0 {
		l.unlock()
		defer l.lock()
	}
	return step()
}

// changeFiles locks the log's files, runs a step as unlocked does, and classifies its error. A failed or closed log runs no step.
func (l *Log) changeFiles(step func() error) error {
	l.lockFiles()
	defer l.unlockFiles()
	if err := l.usable(); err != nil {
		return err
	}
	return l.diskError(l.unlocked(step))
}

// holdingAppends runs a step that the next append must wait for. The log is locked, and mu is released during the step. So reads and
// flushes go on, but the segments, their records and the offsets of both ends stay as they are.
func (l *Log) holdingAppends(step func() error) error {
	if l.stops == 0 {
		l.mu.Unlock()
		defer l.mu.Lock()
	}
	forAppend.Begin()
	defer forAppend.End()
	return step()
}

// stopFor keeps the log locked until resume is called, also during the steps of unlocked and holdingAppends. The log is locked.
func (l *Log) stopFor(why lock.Excuse) (resume func()) {
	why.Begin()
	l.stops++
	return func() {
		l.stops--
		why.End()
	}
}

// lockAndStop is lockFiles and stopFor. The result undoes both.
func (l *Log) lockAndStop(why lock.Excuse) (unlock func()) {
	l.lockFiles()
	resume := l.stopFor(why)
	return func() {
		resume()
		l.unlockFiles()
	}
}
