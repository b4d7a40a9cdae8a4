package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logcopy"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A log moves to another directory in these steps, each durable before the next:
//
//	1  TOPIC-N.ID-future is created there with copyingMark, and the log is copied into it
//	2  with appends blocked the copy is completed, and that directory's checkpoints get the log's entries
//	3  copyingMark is renamed to copiedMark
//	4  the old directory is renamed to -delete
//	5  the -future directory is renamed to TOPIC-N
//
// A start after a crash deletes a marked -future directory if the partition still has its log. Otherwise it does step 5,
// or renames a partial copy to -stray. An unmarked one is Kafka's, and is left to package stray.
const (
	copyingMark = ".quire-copying"
	copiedMark  = ".quire-copied"
)

var (
	// ErrLogDirNotFound means that a path is not in log.dirs.
	ErrLogDirNotFound = errors.New("not a configured log directory")
	// ErrMoveInProgress means that the partition is being moved already.
	ErrMoveInProgress = errors.New("the log is being moved")
)

// A move is a MoveLog in progress.
type move struct {
	h      *managedLog
	to     *dataDir
	future *logfile.Dir
	cancel context.CancelFunc
	copy   atomic.Pointer[logcopy.Copy] // nil while it waits for the cleaner
}

// A FutureLog describes a move in progress, for DescribeLogDirs.
type FutureLog struct {
	Partition TopicPartition
	Dir       string
	Size      int64
	OffsetLag int64
}

// FutureLogs lists the moves in progress, in no order.
func (lt *logTable) FutureLogs() (all []FutureLog) {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	for tp, v := range lt.moves {
		f, end := FutureLog{Partition: tp, Dir: v.to.path}, Offset(0)
		if c := v.copy.Load(); c != nil {
			f.Size, end = c.Progress()
		}
		f.OffsetLag = max(int64(v.h.log.EndOffset()-max(end, v.h.log.LocalStartOffset())), 0)
		all = append(all, f)
	}
	return all
}

// MoveLog moves a partition's log to dir, one of log.dirs, and returns when it is there. The *storage.Log stays the
// same and stays in use. throttle, if not nil, is called before each piece is copied. Cancelling ctx, deleting the
// partition or closing the Manager abandons the move; a restart does not resume it.
//
// Errors: ErrLogDirNotFound, ErrMoveInProgress, fs.ErrNotExist without an open log, syscall.ENAMETOOLONG, and disk errors.
func (m *Manager) MoveLog(
	ctx context.Context, tp TopicPartition, dir string, throttle func(ctx context.Context, bytes int) error,
) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	v, err := m.beginMove(tp, dir, cancel)
	if v == nil {
		return err
	}
	defer func() {
		if err != nil && v.future != nil {
			err = errors.Join(err, m.o.FS.RemoveAll(v.future.Name()))
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.moves, tp)
		m.loops.Done()
	}()
	m.purgeEarlierLog(v.to, tp)
	if err := v.createFuture(); err != nil {
		return err
	}
	m.cleaner.Abort(tp, "the log is being moved")
	c, err := logcopy.Begin(ctx, v.h.log, v.future.Name())
	if err != nil {
		return err
	}
	defer c.End()
	v.copy.Store(c)
	err = c.CatchUp(ctx, func(n int) error {
		if v.to.disk.full.Load() {
			return &storage.DiskFullError{Partition: tp, Err: storage.ErrDiskWatermark}
		}
		if throttle == nil {
			return nil
		}
		return throttle(ctx, n)
	})
	if err != nil {
		return err
	}
	return m.finishMove(v)
}

// beginMove registers a move. It returns nil without an error if the log is in dir already.
func (m *Manager) beginMove(tp TopicPartition, dir string, cancel context.CancelFunc) (*move, error) {
	i := slices.IndexFunc(m.o.Dirs, func(d string) bool { return path.Clean(d) == path.Clean(dir) })
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.logs[tp]
	switch {
	case m.closed:
		return nil, errClosed
	case i < 0:
		return nil, fmt.Errorf("%q: %w", dir, ErrLogDirNotFound)
	case h == nil:
		return nil, fmt.Errorf("%s: %w", tp, fs.ErrNotExist)
	case m.moves[tp] != nil:
		return nil, fmt.Errorf("%s: %w", tp, ErrMoveInProgress)
	case h.dir == m.dirs[i]:
		return nil, nil
	}
	future := logfile.NewDir(m.o.FS, path.Join(dir, logfile.FormatDirName(tp, logfile.DirFuture)))
	m.moves[tp] = &move{h: h, to: m.dirs[i], future: future, cancel: cancel}
	m.loops.Add(1)
	return m.moves[tp], nil
}

func (v *move) createFuture() error {
	if err := cmp.Or(v.to.offline(), v.to.checkMounted()); err != nil {
		return &storage.FailedError{Partition: v.h.tp, Err: err}
	}
	if err := v.to.fs.MkdirAll(v.future.Name(), 0o755); err != nil {
		return err
	}
	if _, err := logfile.Touch(v.to.fs, v.future.Path(copyingMark)); err != nil {
		return err
	}
	if id := v.h.log.TopicID(); id != (kmeta.UUID{}) { // package stray needs it if the move is interrupted
		if err := storage.WritePartitionMetadata(v.to.fs, v.future.Path(logfile.PartitionMetadata), id); err != nil {
			return err
		}
	}
	return cmp.Or(v.future.Sync(), v.to.syncNames())
}

// finishMove does steps 2 to 5.
func (m *Manager) finishMove(v *move) error {
	old, tp, future := v.h, v.h.tp, v.future
	stripe := m.stripe(tp)
	stripe.Lock()
	defer stripe.Unlock()
	if m.Log(tp) != old.log {
		return fmt.Errorf("%s: the log was deleted or reopened during the move: %w", tp, fs.ErrNotExist)
	}
	deleted, committed := logfile.FormatDirName(tp, logfile.DirDeleted), false
	err := v.copy.Load().Finish(storage.Relocation{
		LogDir: storage.LogDir{
			SyncParent: v.to.syncNames, DiskFull: &v.to.disk.full, DiskFilling: &v.to.disk.low, Journal: v.to.journal.Load(),
		},
		Dir: path.Join(v.to.path, tp.String()),
		Prepare: func(storage.View) error {
			v.to.inherit(old)
			if err := cmp.Or(v.to.offline(), m.writeCheckpoints(v.to)); err != nil {
				return err
			}
			return cmp.Or(m.o.FS.Rename(future.Path(copyingMark), future.Path(copiedMark)), future.Sync())
		},
		Commit: func() error {
			v.future = nil // it may be the only copy from here on: after an error the next start decides
			err := m.rename(old.dir, tp.String(), deleted)
			if err == nil {
				err = m.promote(v.to, foundDir{path.Base(future.Name()), tp})
			}
			committed = err == nil
			return err
		},
	})
	if !committed {
		if v.future != nil {
			v.to.forgetIfListed(tp)
		}
		return err
	}
	h := &managedLog{tp: tp, log: old.log, dir: v.to, loss: old.loss}
	h.watermark.Store(old.watermark.Load())
	v.to.adopt(h, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.logs[tp] = h
		old.dir.partitions--
		v.to.partitions++
	})
	old.dir.forget(tp)
	m.remover.add(removal{dir: old.dir, name: deleted, tp: tp, bytes: old.log.Size()}, millis(m.deleteDelay.Load()))
	m.log.Info("moved a log", "partition", tp.String(), "from", old.dir.path, "to", v.to.path)
	return err
}

// inherit takes over the checkpoint entries of a log in another directory.
func (d *dataDir) inherit(h *managedLog) {
	d.forget(h.tp)
	cleaned := h.dir.cleanedTo(h.tp)
	d.mu.Lock()
	defer d.mu.Unlock()
	for kind, value := range checkpointValues {
		if offset, ok := value(h); ok {
			d.checkpoints[kind].entries[h.tp], d.checkpoints[kind].changed = offset, true
		}
	}
	if cleaned >= 0 {
		d.cleaner.entries[h.tp], d.cleaner.changed = cleaned, true
	}
}

// promote does step 5.
func (ds *dirSet) promote(d *dataDir, f foundDir) error {
	if err := ds.rename(d, f.name, f.tp.String()); err != nil {
		return err
	}
	return ds.o.FS.Remove(path.Join(d.path, f.tp.String(), copiedMark))
}

// recoverMoves completes or discards the moves that the last run left unfinished.
func (m *Manager) recoverMoves() error {
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		for _, f := range d.found.futures {
			if d.offline() != nil {
				break
			}
			if err := m.recoverMove(d, f); err != nil {
				return &DirError{d.path, err}
			}
		}
	}
	return nil
}

func (m *Manager) recoverMove(d *dataDir, f foundDir) error {
	dir := path.Join(d.path, f.name)
	files, err := m.o.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	has := func(name string) bool {
		return slices.ContainsFunc(files, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	live := slices.ContainsFunc(m.dirs, func(o *dataDir) bool {
		return slices.ContainsFunc(o.found.live, func(l foundDir) bool { return l.tp == f.tp })
	})
	switch {
	case has(copyingMark) && !live:
		guard.Stray.Warn(m.log, "keeping an interrupted log move as a stray, because its source was not found", "directory", dir)
		return m.rename(d, f.name, logfile.FormatDirName(f.tp, logfile.DirStray))
	case has(copyingMark), has(copiedMark) && live:
		name := logfile.FormatDirName(f.tp, logfile.DirDeleted)
		d.found.deleted = append(d.found.deleted, name)
		m.log.Warn("discarding an interrupted log move", "directory", dir)
		return m.rename(d, f.name, name)
	case !has(copiedMark):
		m.log.Warn("ignoring an unfinished move from another log directory", "directory", dir)
	case len(m.unreadDirs()) > 0 || len(m.missingDirs()) > 0:
		m.holdFuture(d, f)
	default:
		d.found.live, d.clean = append(d.found.live, foundDir{f.tp.String(), f.tp}), false
		m.log.Info("completing an interrupted log move", "directory", dir)
		return m.promote(d, f)
	}
	return nil
}

// holdFuture keeps a partition that has no log from being recreated, because the -future directory f may be its only copy.
func (lt *logTable) holdFuture(d *dataDir, f foundDir) {
	lt.mu.Lock()
	defer lt.mu.Unlock()
	if lt.logs[f.tp] == nil && lt.failed[f.tp].err == nil && lt.deferred[f.tp].dir == nil {
		err := fmt.Errorf("its move to %s was interrupted: restart with all log directories online", d.path)
		lt.failed[f.tp] = failedLog{dir: d, name: f.name, err: err}
		d.partitions++
	}
}
