package storage

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A LogDir is what a log needs of the log directory that holds it. See LogOptions.
type LogDir struct {
	SyncParent  func() error
	DiskFull    *atomic.Bool
	DiskFilling *atomic.Bool
	Journal     *journal.Journal
}

// Files lists the files that a copy of the log needs. It leaves out deleted segments, and the marks that hold only for this directory.
func (r Rewrite) Files() (names []string, _ error) {
	entries, err := r.log.dir.FS.ReadDir(r.log.Dir())
	for _, e := range entries {
		if !e.IsDir() && movesWithLog(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func movesWithLog(file string) bool {
	if m, isMark := markOfFile(file); isMark {
		return markRules[m].move
	}
	awaitsFsync := strings.Contains(file, rollMarkInfix) || journal.ParseMark(file) != 0 // the copy is fsynced as a whole
	return !awaitsFsync && !strings.HasSuffix(file, logfile.DeletedSuffix)
}

// ReadFile calls read with one of the log's files other than a .log file. No index is rebuilt meanwhile.
// found is false if the file does not exist.
func (r Rewrite) ReadFile(name string, read func(f io.ReaderAt, size int64) error) (found bool, _ error) {
	r.log.shared.indexMu.Lock()
	defer r.log.shared.indexMu.Unlock()
	f, err := r.log.dir.FS.OpenFile(r.log.dir.Path(name), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	return true, read(f, size)
}

// A Relocation is the caller's part in switching a log to a copy. Its functions run with the log locked.
type Relocation struct {
	LogDir
	// Dir is the log's directory after Commit.
	Dir string
	// Prepare makes the copy complete and durable. After an error the log stays where it is.
	Prepare func(View) error
	// Commit renames the old directory away and the copy to Dir. An error fails the log.
	Commit func() error
}

// Relocate blocks appends, writes out what the log holds only in memory, and switches the log to a copy (I19).
// Regions of the old files stay readable.
func (r Rewrite) Relocate(to Relocation) error {
	l := r.log
	defer l.trust.notify()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	return l.WithLock(func(h Locked) error {
		defer l.stopFor(forMove)()
		if err := l.openActive(); err != nil {
			return err
		}
		err := cmp.Or(l.epochs.save(l.EndOffset()), l.active.seg.saveTxnIndex(), l.active.indexes.Finish(false))
		if err != nil {
			return l.diskError(err)
		}
		if err := l.trust.coverAllZeros(); err != nil {
			return l.dirSyncError(err)
		}
		if err := to.Prepare(h.View); err != nil {
			return err
		}
		return l.switchDir(to)
	})
}

// switchDir commits a relocation and reopens the segments in the new directory. mu is held.
func (l *Log) switchDir(to Relocation) error {
	l.shared.indexMu.Lock()
	defer l.shared.indexMu.Unlock()
	var segs []*Segment
	for _, old := range l.list() {
		old.retire() // readers now wait for mu, and then find the new list
		s := newSegment(&l.shared, old.base, old.Size())
		s.largest, s.largestKnown = old.largestSoFar()
		s.txns = old.txnList()
		s.listed.Store(old.listed.Load())
		s.firstCRC.Store(old.firstCRC.Load())
		s.damage.Store(old.damage.Load())
		s.idx.Store(old.idx.Load())
		s.ring.Store(old.ring.Load())
		segs = append(segs, s)
	}
	if err := to.Commit(); err != nil {
		return l.fail(err)
	}
	l.dir.SetName(to.Dir)
	l.trust.moved()
	l.placement.Store(&to.LogDir)
	active := segs[len(segs)-1]
	f, err := active.Acquire()
	if err != nil {
		return l.fail(err)
	}
	l.active.continueIn(active, f)
	l.segments.Store(segs)
	l.trust.setSynced(l.EndOffset())
	l.recoveryPoint.Store(l.end.Load())
	return nil
}
