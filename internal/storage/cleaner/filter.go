package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// eventErase reports a segment that was rewritten without erased records.
const eventErase storage.EventKind = "erase"

// rewriteWait bounds how long ApplyFilter waits for a compaction, a repair or a move.
const rewriteWait = 5 * time.Second

// ApplyFilter rewrites the segments that hold records which the log's filter removes, oldest first. A segment that fails does not keep
// the others from being rewritten. pace is that of BatchFilter.Files. storage.ErrCleaningAborted means that it should run again. keeps I7
func ApplyFilter(ctx context.Context, l *storage.Log, pace func(bytes int) error) error {
	filter := l.Config().Filter // before the view, so that the log has filtered what the view lacks
	if filter == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rewriteWait)
	defer cancel()
	rewrite, err := l.BeginRewrite(ctx)
	if err != nil {
		return abortf("waiting for a compaction, a repair or a move: %v", err)
	}
	defer rewrite.End()
	f := filter.Files(l.Partition().Partition, pace)
	var failed error
	for _, s := range rewrite.Segments {
		if rewrite.IsFiltered(s, filter) {
			continue
		}
		n, err := countIn(l, rewrite.View, s, f)
		if err == nil && n > 0 {
			err = rewriteWithout(l, rewrite, s, f)
		}
		if errors.Is(err, vfs.ErrTruncated) || err != nil && rewrite.Truncated() {
			return abortf("the log was truncated meanwhile")
		}
		if !s.Gone() || l.Err() != nil {
			failed = cmp.Or(failed, err)
		}
	}
	if failed != nil {
		return failed
	}
	return rewrite.FinishFilter(filter)
}

// CountFiltered reads all segments of a log, and returns how many records f removes from them.
func CountFiltered(l *storage.Log, f storage.FileFilter) (total int64, _ error) {
	err := l.WithSegments(func([]*storage.Segment) (failed error) {
		view, err := l.View()
		if err != nil {
			return err
		}
		total = 0
		for _, s := range view.Segments {
			n, err := countIn(l, view, s, f)
			if errors.Is(err, storage.ErrSegmentGone) && s.BaseOffset() < l.FirstBaseOffset() {
				continue // retention has deleted it
			} else if errors.Is(err, storage.ErrSegmentGone) || view.Truncated() {
				return storage.ErrSegmentGone
			}
			total, failed = total+n, cmp.Or(failed, err)
		}
		return failed
	})
	return total, err
}

func countIn(l *storage.Log, v storage.View, s *storage.Segment, f storage.FileFilter) (int64, error) {
	file, err := s.Open()
	if err != nil {
		return 0, err
	}
	defer file.Close()
	size, _ := v.Extent(s)
	n, err := f.CountFile(file, size)
	return n, segmentError(l, s, err)
}

func segmentError(l *storage.Log, s *storage.Segment, err error) error {
	if corrupt, ok := errors.AsType[*batchfile.CorruptError](err); ok {
		l.RequestScrub()
		return fmt.Errorf("%s: %w", s.FileName(), corrupt)
	}
	return err
}

func rewriteWithout(l *storage.Log, rewrite storage.Rewrite, s *storage.Segment, f storage.FileFilter) error {
	if err := l.WithLock(func(h storage.Locked) error { return h.CheckIdentity(s) }); err != nil {
		return err
	}
	if s.Damaged() { // its copy would count as sound
		return fmt.Errorf("%s is damaged, and its repair will leave the erased records out", s.FileName())
	}
	if err := storage.CheckRoom(l, s.Size()); err != nil {
		return err
	}
	if err := rewrite.CloseSegment(s, "the active segment holds an erased key"); err != nil {
		return err
	}
	file, err := s.Open()
	if err != nil {
		return err
	}
	defer file.Close()
	modified, err := s.LastModified()
	if err != nil {
		return err
	}
	out, err := rewrite.NewSegment(s.BaseOffset(), make([]byte, 0, writeBufferBytes))
	if err != nil {
		return err
	}
	defer out.Discard()
	n, err := f.CopyFile(file, s.Size(), func(b []byte) error {
		if !out.Fits(len(b), record.Entry(b).LastOffset()) {
			return fmt.Errorf("%s would grow beyond the size of a segment", s.FileName())
		}
		return out.Append(b)
	})
	if err != nil {
		return segmentError(l, s, err)
	}
	aborted, err := s.AbortedTxns()
	if err != nil {
		return err
	}
	for _, a := range aborted { // every batch is still there
		out.AppendAborted(a)
	}
	if err := out.Seal(modified, false); err != nil {
		return err
	}
	if err := rewrite.Replace([]*storage.Segment{s}, []*storage.CleanedSegment{out}); err != nil {
		return err
	}
	rewrite.Report(eventErase, s.BaseOffset(), fmt.Sprintf("records erased by request: %d", n))
	return nil
}
