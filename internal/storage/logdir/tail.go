package logdir

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A tail is a copy of the batches that a replica truncated after an election. It is a -stray directory, so that Kafka and older
// releases leave it alone, and so that an erasure and retention.exact find it. The id in its name begins with tailIDPrefix.
const (
	tailIDPrefix = "0000000000000000"
	dirIDDigits  = 32

	// descriptionFile says what the records are. The tails of 0.6.0 have none.
	descriptionFile     = "set-aside.json"
	descriptionBytesMax = 4096
)

// IsTail reports whether SetTailAside has made the directory.
func (l Leftover) IsTail() bool {
	return l.Kind == logfile.DirStray && strings.HasPrefix(path.Ext(l.Dir.Name()), "."+tailIDPrefix)
}

// Description returns what SetTailAside was given.
func (l Leftover) Description() ([]byte, error) {
	return logfile.ReadAtMost(l.Dir.FS, l.Dir.Path(descriptionFile), descriptionBytesMax)
}

// tailName is the same for the same records, so that a second attempt makes no second copy.
func tailName(l *storage.Log, from Offset) string {
	end := l.EndOffset()
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %d", l.TopicID(), from, end, l.Epochs().At(end-1)))
	id := (tailIDPrefix + hex.EncodeToString(sum[:]))[:dirIDDigits]
	name := logfile.FormatDirName(l.Partition(), logfile.DirStray)
	return strings.TrimSuffix(name, path.Ext(name)) + "." + id + string(logfile.DirStray)
}

// SetTailAside durably copies a log's batches from an offset on, and returns the directory of the copy.
func (m *Manager) SetTailAside(ctx context.Context, tp TopicPartition, from Offset, description []byte) (string, error) {
	h := m.managed(tp)
	if h == nil {
		return "", fmt.Errorf("%s: %w", tp, fs.ErrNotExist)
	}
	tail := path.Join(h.dir.path, tailName(h.log, from))
	_, err := m.o.FS.Stat(tail)
	if errors.Is(err, fs.ErrNotExist) {
		draft := logfile.NewDir(m.o.FS, path.Join(h.dir.path, logfile.FormatDirName(tp, logfile.DirDeleted))) // a start removes it
		m.tailDrafts.Store(draft.Name(), true)
		defer m.tailDrafts.Delete(draft.Name())
		if err = copyTail(ctx, h.log, from, description, draft); err == nil {
			err = m.o.FS.Rename(draft.Name(), tail)
		}
		if err != nil {
			err = errors.Join(err, m.o.FS.RemoveAll(draft.Name()))
		}
	}
	if err != nil {
		return "", err
	}
	return tail, h.dir.syncNames()
}

func copyTail(ctx context.Context, l *storage.Log, from Offset, description []byte, to *logfile.Dir) error {
	view, err := l.View()
	if err != nil {
		return err
	}
	if err := to.FS.MkdirAll(to.Name(), 0o755); err != nil {
		return err
	}
	if err := storage.WritePartitionMetadata(to.FS, to.Path(logfile.PartitionMetadata), l.TopicID()); err != nil {
		return err
	}
	if err := to.Write(descriptionFile, description, true); err != nil {
		return err
	}
	if local := view.Segments[0].BaseOffset(); from < local && l.Tiered() {
		if err := copyRemote(ctx, l, from, local, to); err != nil {
			return err
		}
	}
	for _, s := range view.Segments[storage.SegmentAt(view.Segments, from):] {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := copySegmentFrom(s, from, to); err != nil {
			return err
		}
	}
	return to.Sync()
}

// copyRemote copies the batches that only remote storage has. The new leader's log does not refer to them.
func copyRemote(ctx context.Context, l *storage.Log, from, end Offset, to *logfile.Dir) error {
	out, err := to.Create(logfile.Name(from, logfile.LogSuffix))
	if err != nil {
		return err
	}
	for w := io.NewOffsetWriter(out, 0); from < end && err == nil; err = cmp.Or(err, ctx.Err()) {
		from, err = copyRemoteBatches(l, from, end, w)
	}
	return errors.Join(err, out.Sync(), out.Close())
}

// copyRemoteBatches writes the whole batches of one read, and returns the offset after them.
func copyRemoteBatches(l *storage.Log, from, end Offset, w io.Writer) (next Offset, _ error) {
	const readBytes, patience = 1 << 20, 10 * time.Second
	o := storage.ReadOptions{MaxBytes: readBytes, Limit: end, MinOneBatch: true, RemoteDeadline: time.Now().Add(patience)}
	d, err := l.Read(from, o)
	if err != nil {
		return from, err
	}
	defer d.Release()
	var read bytes.Buffer
	for _, r := range d.Regions {
		if _, err := read.ReadFrom(io.NewSectionReader(r.File, r.Pos, r.Len)); err != nil {
			return from, err
		}
	}
	for next = from; ; {
		e, err := record.FirstEntry(read.Bytes())
		if errors.Is(err, io.ErrUnexpectedEOF) && next > from {
			return next, nil
		} else if err != nil {
			return next, fmt.Errorf("reading offset %d from remote storage: %w", next, err)
		}
		next = e.LastOffset() + 1
		if _, err := w.Write(read.Next(len(e))); err != nil {
			return next, err
		}
	}
}

// copySegmentFrom copies bytes without checking them: the batches around a damaged one are still of use.
func copySegmentFrom(s *storage.Segment, from Offset, to *logfile.Dir) error {
	r, err := s.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	base, pos := s.BaseOffset(), int64(0)
	if from > base {
		first, found, err := r.Locate(from)
		switch {
		case err != nil: // the segment is damaged, so all of it is copied
		case !found:
			return nil
		default:
			base, pos = first.First, first.Pos
		}
	}
	out, err := to.Create(logfile.Name(base, logfile.LogSuffix))
	if err != nil {
		return err
	}
	if err = logfile.Copy(out, 0, r, pos, s.Size()-pos); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// FilterSegment durably replaces a file of a tail by a copy without the filtered records.
func (l Leftover) FilterSegment(name string, filter storage.FileFilter) (err error) {
	if path.Ext(name) == logfile.CleanedSuffix { // an interrupted copy
		return l.Dir.Remove(name)
	}
	in, err := l.Dir.FS.OpenFile(l.Dir.Path(name), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	size, err := in.Size()
	if err != nil {
		return err
	}
	if n, err := filter.CountFile(in, size); n == 0 || err != nil {
		return errors.Join(err, l.Dir.Sync()) // an earlier attempt may have failed after its rename
	}
	draft := name + logfile.CleanedSuffix
	out, err := l.Dir.Create(draft)
	if err != nil {
		return err
	}
	w := io.NewOffsetWriter(out, 0)
	_, err = filter.CopyFile(in, size, func(batch []byte) error {
		_, err := w.Write(batch)
		return err
	})
	if err = errors.Join(err, out.Sync(), out.Close()); err == nil {
		err = l.Dir.FS.Rename(l.Dir.Path(draft), l.Dir.Path(name))
	}
	if err != nil {
		return errors.Join(err, l.Dir.Remove(draft))
	}
	return l.Dir.Sync()
}
