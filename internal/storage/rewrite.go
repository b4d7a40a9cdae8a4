package storage

import (
	"context"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Rewrite is the exclusive right to replace a log's segment files: by compaction, a repair or a move (I18).
// Its View is the log when it began. Appends, reads, truncations and retention go on meanwhile.
type Rewrite struct{ View }

// BeginRewrite waits until no other rewrite runs. The caller calls End.
func (l *Log) BeginRewrite(ctx context.Context) (Rewrite, error) {
	select {
	case l.rewriting <- struct{}{}:
	case <-ctx.Done():
		return Rewrite{}, ctx.Err()
	}
	v, err := l.View()
	if err != nil {
		l.endRewrite()
	}
	return Rewrite{v}, err
}

func (l *Log) endRewrite() { <-l.rewriting }

// End lets the next rewrite begin.
func (r Rewrite) End() {
	r.log.ListSegments() //nolint:errcheck // the error has failed the log, whose Err reports it, or the log is closed
	r.log.endRewrite()
}

// Dir is the log's directory, for temporary files.
func (r Rewrite) Dir() *logfile.Dir { return r.log.dir }

// Report passes an event to LogOptions.Events.
func (r Rewrite) Report(kind EventKind, offset Offset, cause string) {
	r.log.event(kind, offset, "%s", cause)
}

// CloseSegment makes a segment replaceable: it rolls the log if the segment is active, and fsyncs the closed segments.
func (r Rewrite) CloseSegment(s *Segment, cause string) error {
	l := r.log
	err := l.WithLock(func(Locked) error {
		if l.active.seg != s {
			return nil
		}
		return l.roll(l.EndOffset(), cause)
	})
	if err != nil {
		return err
	}
	return l.syncs.Do(false, l.sync)
}

// RenewEmpty gives the active segment new files if it is s and has no offsets, because then it cannot be closed.
func (r Rewrite) RenewEmpty(s *Segment) (renewed bool, _ error) {
	l := r.log
	err := l.WithLock(func(Locked) error {
		if renewed = l.active.seg == s && l.EndOffset() == s.base; !renewed {
			return nil
		}
		l.active.release()
		s.retire()
		next, err := l.createSegment(s.base, l.config.Load())
		if err != nil {
			return l.fail(err)
		}
		l.active.begin(next)
		segs := l.list()
		l.segments.Store(append(segs[:len(segs)-1:len(segs)-1], next.seg))
		l.notifyChange()
		return nil
	})
	return renewed, err
}

// NewSegment creates an empty segment that buffers its writes in buf. The caller passes it to Replace or discards it.
func (r Rewrite) NewSegment(base Offset, buf []byte) (*CleanedSegment, error) {
	return newCleanedSegment(r.log, base, r.log.config.Load(), buf)
}

// Replace atomically puts sealed segments in the place of consecutive closed ones (I9). It returns ErrCleaningAborted
// if one of those was deleted, or the log was truncated, since the rewrite began.
func (r Rewrite) Replace(old []*Segment, sealed []*CleanedSegment) error {
	return r.log.swap(old, sealed, r.truncations)
}
