package remotelog

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// indexInterval is the number of bytes between the entries of an Index.
const indexInterval = 128 << 10

// An Upload is a closed segment with the data that is uploaded alongside it. Release it after use.
type Upload struct {
	Segment                               // without ID and Locator
	Content          *io.SectionReader    // fails after a truncation
	Index            Index                // Scan adds the entries
	History          storage.EpochHistory // from the log start offset to End
	ProducerSnapshot []byte               // at End; empty if the log has none

	log      *storage.Log
	file     storage.SegmentReader
	outdated func() bool
}

// Outdated reports whether Content may have records that were erased after the Upload was created.
func (u *Upload) Outdated() bool { return u.outdated() }

// Release closes the segment's file.
func (u *Upload) Release() { u.file.Close() }

// NextUpload returns the first segment that remote storage lacks, if it is closed, below the last stable offset and past the copy lag.
// Otherwise it returns nil. keeps I5
func (l *Log) NextUpload(highWatermark func() Offset) (u *Upload, err error) {
	err = l.local.WithLock(func(locked storage.Locked) error {
		if l.currentView() == nil || l.local.Config().RemoteCopyDisabled {
			return nil
		}
		segs := locked.Segments[storage.SegmentAt(locked.Segments, l.CopiedEnd()):]
		if len(segs) < 2 || segs[1].BaseOffset() > l.local.LastStableOffset(highWatermark()) {
			return nil
		}
		var due bool
		if due, err = l.pastCopyLag(segs); due {
			u, err = newUpload(l.local, locked, segs[0])
		}
		return err
	})
	return u, err
}

// pastCopyLag reports whether remote.copy.lag.ms or remote.copy.lag.bytes allows the upload of segs[0].
// segs are the log's segments from that one on.
func (l *Log) pastCopyLag(segs []*storage.Segment) (bool, error) {
	c := l.local.Config()
	if c.CopyLagMs == 0 || c.CopyLagBytes == 0 {
		return true, nil
	}
	var newerBytes int64
	for i := 1; i < len(segs) && c.CopyLagBytes > 0; i++ {
		newerBytes += segs[i].Size()
		if newerBytes >= c.CopyLagBytes {
			return true, nil
		}
	}
	newest, err := segs[0].LargestTimestamp()
	age := time.Now().UnixMilli() - newest
	return err == nil && c.CopyLagMs > 0 && (age < 0 || age >= c.CopyLagMs), err
}

func newUpload(log *storage.Log, locked storage.Locked, s *storage.Segment) (_ *Upload, err error) {
	if err := locked.CheckIdentity(s); err != nil {
		return nil, err
	}
	u := &Upload{Segment: Segment{Base: s.BaseOffset()}, log: log, outdated: s.Gone}
	u.Bytes, u.End = locked.Extent(s)
	u.History = log.Epochs().Below(u.End)
	first := max(u.Base, log.StartOffset())
	later := u.History[len(u.History.Below(first+1)):]
	u.Epochs = append(storage.EpochHistory{{Epoch: log.Epochs().At(first), StartOffset: u.Base}}, later...)
	aborted, err := storage.AbortedWithin(locked.Segments, u.Base, u.End)
	if err != nil {
		return nil, err
	}
	for _, t := range aborted {
		u.Index.Aborted = append(u.Index.Aborted, Abort{t.ProducerID, t.FirstOffset, t.LastOffset})
	}
	if u.MaxTimestamp, err = s.LargestTimestamp(); err != nil {
		return nil, err
	}
	if u.ProducerSnapshot, err = locked.ProducerSnapshot(u.End); err != nil {
		return nil, err
	}
	if u.file, err = s.Open(); err != nil {
		return nil, err
	}
	u.Content = io.NewSectionReader(u.file, 0, u.Bytes)
	return u, nil
}

// Scan validates and indexes every batch, and passes it to each. It fails for a corrupt segment, which must stay local
// so that it can be repaired from another replica.
func (u *Upload) Scan(ctx context.Context, each func(batch []byte)) error {
	next := IndexEntry{Offset: u.Base, Time: -1}
	var indexed int64 // the position of the last index entry
	_, fault, err := batchfile.Walk(u.Content, u.Bytes, func(_ int64, e record.Entry) error {
		if err := cmp.Or(ctx.Err(), e.Check()); err != nil {
			return err
		}
		if e.BaseOffset() < next.Offset || e.LastOffset() >= u.End {
			return errors.New("the batch's offsets are out of order")
		}
		if next.Position-indexed >= indexInterval {
			u.Index.Entries = append(u.Index.Entries, next)
			indexed = next.Position
		}
		each(e)
		next = IndexEntry{next.Position + int64(len(e)), e.LastOffset() + 1, max(next.Time, e.MaxTimestamp())}
		return nil
	})
	corrupt := fault != nil || errors.Is(err, io.ErrUnexpectedEOF)
	if !corrupt || ctx.Err() != nil {
		return cmp.Or(ctx.Err(), err)
	}
	u.log.RequestScrub()
	return &storage.CorruptError{
		Partition: u.log.Partition(), File: logfile.Name(u.Base, logfile.LogSuffix),
		Pos: next.Position, After: next.Offset - 1, Err: cmp.Or(fault, io.ErrUnexpectedEOF),
	}
}

// Replacement returns an Upload that replaces the remote segment s. content has the segment's batches without the records that
// set erases. The Upload needs no Release.
func Replacement(
	log *storage.Log, set *erasedkeys.Set, s *Segment, content *io.SectionReader, aborted []Abort, atEnd storage.RemoteStart,
) *Upload {
	u := &Upload{
		Segment: *s, Content: content, Index: Index{Aborted: aborted},
		History: atEnd.Epochs, ProducerSnapshot: atEnd.ProducerSnapshot, log: log,
	}
	u.Bytes = content.Size()
	u.outdated = func() bool { return log.Err() != nil || erasedkeys.Of(log).Fingerprint() != set.Fingerprint() }
	return u
}
