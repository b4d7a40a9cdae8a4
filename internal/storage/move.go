package storage

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Move copies a log to another directory while the log stays in use. Compaction and repairs wait until End.
type Move struct {
	l           *Log
	future      *logfile.Dir
	truncations uint64
	copied      map[*Segment]int64 // bytes of each .log file
	whole       map[string]bool    // other files that are copied and no longer change

	size, end atomic.Int64
}

// moveLagBytes is how little one pass must copy before the rest is copied with appends blocked.
const moveLagBytes = 4 << 20

// BeginMove starts a copy of the log in the existing directory future.
func (l *Log) BeginMove(ctx context.Context, future string) (*Move, error) {
	if err := l.beginRewrite(ctx); err != nil {
		return nil, err
	}
	return &Move{l: l, future: logfile.NewDir(l.at.FS, future), copied: map[*Segment]int64{}, whole: map[string]bool{}}, nil
}

// End ends the move, finished or not. The caller removes an unfinished copy.
func (m *Move) End() { m.l.endRewrite() }

// Progress returns the bytes copied, and the offset below which the copy is complete. Any goroutine may call it.
func (m *Move) Progress() (bytes int64, end Offset) { return m.size.Load(), Offset(m.end.Load()) }

// CatchUp copies until little is left. throttle is as for Scrub.
func (m *Move) CatchUp(ctx context.Context, throttle func(bytes int) error) error {
	for {
		m.l.mu.Lock()
		segs, err := m.segments()
		m.l.mu.Unlock()
		before := m.size.Load()
		if err == nil {
			err = m.copySegments(segs, paced(ctx, throttle))
		}
		if errors.Is(err, ErrSegmentGone) || errors.Is(err, vfs.ErrTruncated) {
			continue
		}
		if err != nil || m.size.Load()-before <= moveLagBytes {
			return err
		}
	}
}

// segments returns the segments to copy. After a truncation the copy starts over. The log's mu is held.
func (m *Move) segments() ([]*Segment, error) {
	if m.truncations != m.l.truncations.Load() {
		m.truncations = m.l.truncations.Load()
		clear(m.copied)
		clear(m.whole)
		m.size.Store(0)
	}
	return m.l.list(), m.l.usable()
}

func (m *Move) copySegments(segs []*Segment, pace func(int) error) error {
	for i, s := range segs {
		if err := m.copyRecords(s, pace); err != nil {
			return err
		}
		if i == len(segs)-1 {
			break
		}
		for _, suffix := range []string{logfile.IndexSuffix, logfile.TimeIndexSuffix, logfile.TxnIndexSuffix, logfile.SnapshotSuffix} {
			if err := m.copyFile(s.name(suffix)); err != nil {
				return err
			}
		}
		m.end.Store(int64(segs[i+1].base))
	}
	return nil
}

// copyRecords durably copies what is new in a segment's .log file, and its modification time.
func (m *Move) copyRecords(s *Segment, pace func(int) error) error {
	pos, begun := m.copied[s]
	if begun && pos == s.Size() {
		return nil
	}
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	view := s.viewOf(f)
	size := s.Size()
	err = m.write(s.FileName(), view, pos, size, func(n int) error {
		m.size.Add(int64(n))
		return pace(n)
	})
	if err != nil {
		return err
	}
	m.copied[s] = size
	modified, err := f.ModTime()
	if err != nil {
		return err
	}
	return m.future.FS.Chtimes(m.future.Path(s.FileName()), modified)
}

// copyFile durably copies a file that no longer changes, if it exists and is not copied yet.
func (m *Move) copyFile(name string) error {
	if m.whole[name] {
		return nil
	}
	m.l.indexMu.Lock() // no index is rebuilt meanwhile
	defer m.l.indexMu.Unlock()
	f, err := m.l.at.FS.OpenFile(m.l.at.Path(name), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err == nil {
		err = m.write(name, f, 0, size, unpaced)
	}
	m.whole[name] = err == nil
	return err
}

func unpaced(int) error { return nil }

// write makes the copy called name hold size bytes, of which those from pos on are read from src.
func (m *Move) write(name string, src io.ReaderAt, pos, size int64, pace func(int) error) error {
	f, err := m.future.FS.OpenFile(m.future.Path(name), logfile.CreateFlags, 0o644)
	if err != nil {
		return err
	}
	for err = f.Truncate(pos); err == nil && pos < size; pos += logfile.RecoveryChunk {
		n := min(size-pos, logfile.RecoveryChunk)
		if err = pace(int(n)); err == nil {
			err = logfile.Copy(f, pos, src, pos, n)
		}
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// A MoveTarget is the log directory's part in finishing a move. Its functions run with the log locked.
type MoveTarget struct {
	LogDir
	// Dir is the log's directory after Commit.
	Dir string
	// Prepare runs once the copy is complete and durable. After an error the log stays where it is.
	Prepare func() error
	// Commit renames the old directory away and the copy to Dir. An error fails the log.
	Commit func() error
}

// Finish blocks appends, copies the rest, and switches the log to the copy. Regions of the old files stay readable.
func (m *Move) Finish(to MoveTarget) error {
	l := m.l
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := m.complete(); err != nil {
		return err
	}
	if err := to.Prepare(); err != nil {
		return err
	}
	l.indexMu.Lock()
	defer l.indexMu.Unlock()
	var segs []*Segment
	for _, old := range l.list() {
		old.retire() // readers now wait for mu, and then find the new list
		s := newSegment(l.at, old.base, old.Size())
		s.largest, s.largestKnown = old.largestSoFar()
		s.txns = old.AbortedTxns()
		s.idx.Store(old.idx.Load())
		s.ring.Store(old.ring.Load())
		segs = append(segs, s)
	}
	if err := to.Commit(); err != nil {
		return l.fail(err)
	}
	l.at.SetName(to.Dir)
	l.placement.Store(&to.LogDir)
	active := segs[len(segs)-1]
	f, err := active.Acquire()
	if err != nil {
		return l.fail(err)
	}
	l.active.seg.Release()
	l.active.seg, l.active.file = active, f
	l.segments.Store(segs)
	l.synced = l.EndOffset()
	l.recoveryPoint.Store(int64(l.synced))
	return nil
}

// complete makes the copy equal to the log, durably. The log's mu is held.
func (m *Move) complete() error {
	l := m.l
	segs, err := m.segments()
	if err != nil {
		return err
	}
	if err := cmp.Or(l.epochs.save(l.EndOffset()), l.active.seg.saveTxnIndex(), l.active.indexes.Finish(false)); err != nil {
		return l.diskError(err)
	}
	if err := m.copySegments(segs, unpaced); err != nil {
		return err
	}
	files, err := l.at.FS.ReadDir(l.Dir())
	if err != nil {
		return err
	}
	wanted := map[string]bool{}
	for _, e := range files {
		name := e.Name()
		wanted[name] = true
		if e.IsDir() || strings.HasSuffix(name, logfile.LogSuffix) || strings.HasSuffix(name, logfile.DeletedSuffix) || strings.Contains(name, rollMarkInfix) {
			continue
		}
		if err := m.copyFile(name); err != nil {
			return err
		}
	}
	if files, err = l.at.FS.ReadDir(m.future.Name()); err != nil {
		return err
	}
	for _, e := range files { // of segments that were deleted meanwhile
		if _, _, ok := logfile.ParseName(e.Name()); ok && !wanted[e.Name()] {
			if err := m.future.Remove(e.Name()); err != nil {
				return err
			}
		}
	}
	return m.future.Sync()
}
