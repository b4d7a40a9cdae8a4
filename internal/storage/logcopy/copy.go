package logcopy

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Copy is a copy in progress. Compaction and repairs of its log wait until End.
type Copy struct {
	log     *storage.Log
	rewrite storage.Rewrite
	view    storage.View // of the last pass
	future  *logfile.Dir
	copied  map[*storage.Segment]int64 // bytes of each .log file
	whole   map[string]bool            // other files that are copied and no longer change

	blocksAppends bool // Finish runs, so clients wait for the copy

	size, end atomic.Int64
}

// Begin starts a copy of a log in the existing directory future.
func Begin(ctx context.Context, l *storage.Log, future string) (*Copy, error) {
	rewrite, err := l.BeginRewrite(ctx)
	if err != nil {
		return nil, err
	}
	return &Copy{
		log: l, rewrite: rewrite, view: rewrite.View, future: logfile.NewDir(rewrite.Dir().FS, future),
		copied: map[*storage.Segment]int64{}, whole: map[string]bool{},
	}, nil
}

// finalPassBytes is how little one pass must copy before the rest is copied with appends blocked.
const finalPassBytes = 4 << 20

// End ends the copy, finished or not. The caller removes an unfinished copy.
func (c *Copy) End() { c.rewrite.End() }

// Progress returns the bytes copied, and the offset below which the copy is complete. Any goroutine may call it.
func (c *Copy) Progress() (bytes int64, end storage.Offset) {
	return c.size.Load(), storage.Offset(c.end.Load())
}

// CatchUp copies until little is left. It calls throttle before each chunk, and ends with throttle's error.
func (c *Copy) CatchUp(ctx context.Context, throttle func(bytes int) error) error {
	pace := func(n int) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return throttle(n)
	}
	for {
		view, err := c.log.View()
		if err != nil {
			return err
		}
		c.follow(view)
		before := c.size.Load()
		err = c.copySegments(pace)
		if errors.Is(err, storage.ErrSegmentGone) || errors.Is(err, vfs.ErrTruncated) {
			continue
		}
		if err != nil || c.size.Load()-before <= finalPassBytes {
			return err
		}
	}
}

// Finish blocks appends, copies the rest, and switches the log to the copy. to.Prepare runs once the copy is complete.
func (c *Copy) Finish(to storage.Relocation) error {
	prepare := to.Prepare
	to.Prepare = func(view storage.View) error {
		c.blocksAppends = true
		c.follow(view)
		if err := c.complete(); err != nil {
			return err
		}
		return prepare(view)
	}
	return c.rewrite.Relocate(to)
}

// follow makes view the one to copy. keeps I2
func (c *Copy) follow(view storage.View) {
	if c.view.Truncated() {
		clear(c.copied)
		clear(c.whole)
		c.size.Store(0)
	}
	c.view = view
}

// complete makes the copy equal to the log, which is locked. keeps I1
func (c *Copy) complete() error {
	if err := c.copySegments(unpaced); err != nil {
		return err
	}
	names, err := c.rewrite.Files()
	if err != nil {
		return err
	}
	wanted := map[string]bool{}
	for _, name := range names {
		wanted[name] = true
		if strings.HasSuffix(name, logfile.LogSuffix) {
			continue
		}
		if err := c.copyFile(name); err != nil {
			return err
		}
	}
	copies, err := c.future.FS.ReadDir(c.future.Name())
	if err != nil {
		return err
	}
	for _, e := range copies {
		if _, _, ok := logfile.ParseName(e.Name()); ok && !wanted[e.Name()] { // its segment was deleted meanwhile
			if err := c.future.Remove(e.Name()); err != nil {
				return err
			}
		}
	}
	return c.future.Sync()
}

// companionSuffixes are those of the files that belong to a closed segment's .log file.
var companionSuffixes = []string{
	logfile.IndexSuffix, logfile.TimeIndexSuffix, logfile.TxnIndexSuffix, logfile.SnapshotSuffix,
}

func (c *Copy) copySegments(pace func(int) error) error {
	segs := c.view.Segments
	for i, s := range segs {
		if err := c.copyRecords(s, pace); err != nil {
			return err
		}
		if i == len(segs)-1 {
			break
		}
		for _, suffix := range companionSuffixes {
			if err := c.copyFile(logfile.Name(s.BaseOffset(), suffix)); err != nil {
				return err
			}
		}
		c.end.Store(int64(segs[i+1].BaseOffset()))
	}
	return nil
}

// copyRecords durably copies what is new in a segment's .log file, and its modification time.
func (c *Copy) copyRecords(s *storage.Segment, pace func(int) error) error {
	pos, begun := c.copied[s]
	if begun && pos == s.Size() {
		return nil
	}
	f, err := s.Open()
	if err != nil {
		return err
	}
	defer f.Close()
	size := s.Size() // after opening, so that a truncation below it fails the read
	err = c.write(s.FileName(), f, pos, size, func(n int) error {
		c.size.Add(int64(n))
		return pace(n)
	})
	if err != nil {
		return err
	}
	c.copied[s] = size
	modified, err := f.ModTime()
	if err != nil {
		return err
	}
	return c.future.FS.Chtimes(c.future.Path(s.FileName()), modified)
}

// copyFile durably copies a file that no longer changes, if it exists and is not copied yet.
func (c *Copy) copyFile(name string) error {
	if c.whole[name] {
		return nil
	}
	found, err := c.rewrite.ReadFile(name, func(f io.ReaderAt, size int64) error {
		return c.write(name, f, 0, size, unpaced)
	})
	c.whole[name] = found && err == nil
	return err
}

func unpaced(int) error { return nil }

// write makes the copy called name hold size bytes, of which those from pos on are read from src.
func (c *Copy) write(name string, src io.ReaderAt, pos, size int64, pace func(int) error) error {
	f, err := c.future.FS.OpenFile(c.future.Path(name), logfile.CreateFlags, 0o644)
	if err != nil {
		return err
	}
	if !c.blocksAppends {
		f = vfs.InBackground(f)
	}
	err = f.Truncate(pos)
	for err == nil && pos < size {
		n := min(size-pos, logfile.RecoveryChunk)
		if err = pace(int(n)); err == nil {
			err = logfile.Copy(f, pos, src, pos, n)
		}
		pos += n
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
