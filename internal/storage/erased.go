package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/erasure"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// erasedMarkName holds the fingerprint of the erasure.Set whose records the log's files do not have.
// It is empty if the log has only copied empty batches from another; see markEmptyBatches.
const erasedMarkName = ".quire-erased"

// filteredReadMax bounds a read that has to be filtered in memory. A larger batch is read whole.
const filteredReadMax = 1 << 20

// Erasure is Config().Erasure.
func (l *Log) Erasure() *erasure.Set { return l.config.Load().Erasure }

// ErasurePending reports whether the log's files may still hold erased records.
func (l *Log) ErasurePending() bool { return l.pending(l.Erasure()) }

func (l *Log) pending(set *erasure.Set) bool {
	return set != nil && *cmp.Or(l.erased.Load(), new("")) != set.Fingerprint()
}

// loadErasedMark is called while the log opens.
func (l *Log) loadErasedMark() error {
	text, err := vfs.ReadFile(l.dir.FS, l.dir.Path(erasedMarkName))
	l.erased.Store(new(strings.TrimSpace(string(text))))
	return err
}

// DistrustErasedMark makes the erasure pending again, because a scan has found one of its records.
func (l *Log) DistrustErasedMark() error {
	return l.WithLock(func(Locked) error {
		l.erased.Store(nil)
		return l.diskError(l.dir.Remove(erasedMarkName))
	})
}

// FinishErasure is called when no segment of the rewrite has a record of set any more. It unlinks the deleted
// segments and the journal's files, which may have some, and then durably ends ErasurePending. keeps I25
func (r Rewrite) FinishErasure(set *erasure.Set) error {
	l := r.log
	var files []string
	err := l.WithLock(func(Locked) error {
		entries, err := l.dir.FS.ReadDir(l.Dir())
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), logfile.LogSuffix+logfile.DeletedSuffix) {
				files = append(files, e.Name())
			}
		}
		return err
	})
	if err == nil {
		err = l.syncs.Do(true, l.sync) // so that no crash undoes a truncation or a deletion
	}
	for _, name := range files {
		if err == nil {
			err = l.dir.Remove(name)
		}
	}
	if err == nil {
		err = l.dir.Sync()
	}
	if err == nil {
		err = l.purgeJournal()
	}
	if err != nil {
		return err
	}
	return l.WithLock(func(Locked) error {
		if err := l.dir.Write(erasedMarkName, []byte(set.Fingerprint()+"\n"), true); err != nil {
			return err
		}
		if err := l.dir.Sync(); err != nil { // ReadRecords needs the mark once the request is forgotten
			return err
		}
		l.erased.Store(new(set.Fingerprint()))
		return nil
	})
}

// CheckRoom returns a *DiskFullError unless a temporary copy of size bytes leaves as much again for appends.
func (l *Log) CheckRoom(size int64) error {
	usage, err := l.dir.FS.Usage(l.Dir())
	if err == nil && usage.Usable < 2*size {
		return &DiskFullError{l.partition, fmt.Errorf("rewriting a segment needs %d free bytes, and %d are free: %w", 2*size, usage.Usable, syscall.ENOSPC)}
	}
	return err
}

// Files is the log's directory, for reading and for temporary files.
func (l *Log) Files() *logfile.Dir { return l.dir }

// withoutErased filters what a follower or a repair is about to write. keeps I24
func (l *Log) withoutErased(batches []byte, cfg *Config) []byte {
	if cfg.Erasure != nil {
		batches, _ = cfg.Erasure.Filter(l.partition.Partition).Batches(batches)
	}
	return batches
}

// WithoutErased returns batches without the records that Config().Erasure erases.
func (l *Log) WithoutErased(batches []byte) []byte { return l.withoutErased(batches, l.config.Load()) }

// hideErased cuts the result of a read to whole batches, and takes the erased records out of them. keeps I24
func (l *Log) hideErased(d *Data, set *erasure.Set) error {
	r := d.Regions[0]
	var head [record.HeaderSize]byte
	if err := logfile.ReadFull(r.File, head[:min(r.Len, record.HeaderSize)], r.Pos); err != nil {
		return err
	}
	size, err := record.EntrySize(head[:])
	if r.Len >= record.HeaderSize && !set.Covers(l.partition.Partition, erasure.Position{Epoch: record.Entry(head[:]).LeaderEpoch(), Offset: d.First}) {
		return nil
	}
	if err != nil || size > r.Len {
		size = 0
	}
	content := make([]byte, min(r.Len, max(size, filteredReadMax)))
	if err := logfile.ReadFull(r.File, content, r.Pos); err != nil {
		return err
	}
	d.Size, d.UpperBound = 0, d.First
	for {
		e, err := record.FirstEntry(content[d.Size:])
		if d.Size == 0 && err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			l.RequestScrub()
			return &CorruptError{l.partition, r.File.Name(), r.Pos, d.First - 1, err}
		} else if err != nil {
			break
		}
		d.Size, d.UpperBound = d.Size+int64(len(e)), e.LastOffset()+1
	}
	d.Regions[0].Len = d.Size
	if filtered, changed := set.Filter(l.partition.Partition).Batches(content[:d.Size]); changed {
		d.Size = int64(len(filtered))
		d.Regions[0] = vfs.Region{File: vfs.Bytes(filtered), Len: d.Size}
	} else if d.Size == 0 {
		first := d.First
		d.Release()
		*d = Data{First: first, UpperBound: first}
	}
	return nil
}
