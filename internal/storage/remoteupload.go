package storage

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"math"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// remoteIndexInterval is the bytes between the entries of a RemoteIndex.
const remoteIndexInterval = 128 << 10

// An Upload is a closed segment with all that is copied beside it. Release it after use.
type Upload struct {
	RemoteSegment                      // without ID and Locator
	Content          *io.SectionReader // fails after a truncation
	Index            RemoteIndex       // Scan adds the entries
	History          []EpochEntry      // from the log start offset to End
	ProducerSnapshot []byte            // at End; empty if the log has none

	log     *Log
	segment *Segment
}

// Release lets go of the file.
func (u *Upload) Release() { u.segment.Release() }

// NextUpload returns the first segment that remote storage lacks, if it is closed and below the last stable offset; or nil.
func (l *Log) NextUpload(highWatermark func() Offset) (_ *Upload, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || l.remoteView() == nil || l.config.Load().RemoteCopyDisabled {
		return nil, err
	}
	segs := l.list()
	segs = segs[SegmentAt(segs, l.CopiedEnd()):]
	if len(segs) < 2 || segs[1].base > l.LastStableOffset(highWatermark()) {
		return nil, nil
	}
	s := segs[0]
	u := &Upload{RemoteSegment: RemoteSegment{Base: s.base, End: segs[1].base, Bytes: s.Size()}, log: l, segment: s}
	u.History = below(l.epochs.list(), u.End)
	first := max(u.Base, l.StartOffset())
	u.Epochs = append([]EpochEntry{{Epoch: l.EpochAt(first), StartOffset: u.Base}}, u.History[len(below(u.History, first+1)):]...)
	for t := range abortedIn(segs, u.Base, u.End) {
		u.Index.Aborted = append(u.Index.Aborted, RemoteAbort{t.ProducerID, t.FirstOffset, t.LastOffset})
	}
	if u.MaxTimestamp, err = l.LargestTimestamp(s); err != nil {
		return nil, err
	}
	if u.ProducerSnapshot, err = vfs.ReadFile(l.at.FS, l.at.Path(logfile.Name(u.End, logfile.SnapshotSuffix))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := s.Acquire()
	if err != nil {
		return nil, err
	}
	u.Content = io.NewSectionReader(s.viewOf(f), 0, u.Bytes)
	return u, nil
}

// Scan checks and indexes every batch, and hands it to each. A corrupt segment must stay local, where a replica can repair it.
func (u *Upload) Scan(ctx context.Context, each func(batch []byte)) error {
	in := bufio.NewScanner(io.NewSectionReader(u.Content, 0, u.Bytes))
	in.Buffer(make([]byte, min(u.Bytes, 1<<20)), math.MaxInt32)
	next, indexed := RemoteIndexEntry{Offset: u.Base, Time: -1}, int64(0)
	var fault error
	in.Split(func(data []byte, _ bool) (int, []byte, error) {
		e, err := record.FirstEntry(data)
		// A corrupt length must not make the scanner buffer the rest of the segment.
		if size, _ := record.EntrySize(data); errors.Is(err, io.ErrUnexpectedEOF) && size <= u.Bytes-next.Position {
			return 0, nil, nil
		}
		if fault = err; fault == nil {
			fault = e.Check()
		}
		if fault == nil && (e.BaseOffset() < next.Offset || e.LastOffset() >= u.End) {
			fault = errors.New("the batch's offsets are out of order")
		}
		return len(e), e, cmp.Or(fault, ctx.Err())
	})
	for in.Scan() {
		if next.Position-indexed >= remoteIndexInterval {
			u.Index.Entries, indexed = append(u.Index.Entries, next), next.Position
		}
		e := record.Entry(in.Bytes())
		each(e)
		next = RemoteIndexEntry{next.Position + int64(len(e)), e.LastOffset() + 1, max(next.Time, e.MaxTimestamp())}
	}
	if fault == nil && (in.Err() != nil || next.Position == u.Bytes) {
		return in.Err()
	}
	u.log.RequestScrub()
	return &CorruptError{u.log.partition, u.segment.FileName(), next.Position, next.Offset - 1, cmp.Or(fault, io.ErrUnexpectedEOF)}
}
