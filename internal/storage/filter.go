package storage

import (
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A BatchFilter names records that a log must neither return nor write (I24). It is immutable and comparable. A filtered batch keeps its
// offsets and its header, even if no record is left in it.
type BatchFilter interface {
	// Fingerprint is the same for filters that remove the same records. It is not empty.
	Fingerprint() string
	// Reaches reports whether the filter can change the batch at an offset. If not, it changes no later batch either.
	Reaches(partition int32, epoch Epoch, offset Offset) bool
	// Apply returns batches without the filtered records. It does not change its argument.
	Apply(partition int32, batches []byte) (_ []byte, changed bool)
	// Files returns the filter for the segments of a partition. pace, if not nil, is called with the size of each batch.
	Files(partition int32, pace func(bytes int) error) FileFilter
}

// A FileFilter applies a BatchFilter to whole segments. Both methods return the number of filtered records. An invalid batch is a
// *batchfile.CorruptError.
type FileFilter interface {
	CountFile(file io.ReaderAt, size int64) (int64, error)
	CopyFile(file io.ReaderAt, size int64, write func(batch []byte) error) (int64, error)
}

// FilterFingerprint is that of Filter, or "" without one.
func (c *Config) FilterFingerprint() string {
	if c.Filter == nil {
		return ""
	}
	return c.Filter.Fingerprint()
}

// Filtered returns batches without the records that Filter removes from a partition. keeps I24
func (c *Config) Filtered(partition int32, batches []byte) []byte {
	if c.Filter != nil {
		batches, _ = c.Filter.Apply(partition, batches)
	}
	return batches
}

// filteredReadMax bounds a read that has to be filtered in memory. A larger batch is read whole.
const filteredReadMax = 1 << 20

// FilterPending reports whether the log's files may still hold records that Config.Filter removes.
func (l *Log) FilterPending() bool { return l.filter.pending(l.config.Load().Filter) }

// FilterMissed is FilterPending, but false if the filter was applied, and only some segments have to be checked again.
func (l *Log) FilterMissed() bool { return l.filter.missed(l.config.Load().Filter) }

// IsFiltered reports whether a segment needs no scan although filter is pending, because an earlier scan has read it.
func (r Rewrite) IsFiltered(s *Segment, filter BatchFilter) bool {
	mark := r.log.filter.mark.Load()
	return mark.isOf(filter) && mark.unchanged[s]
}

// DistrustFilterMark makes the filter pending again, because a scan has found one of its records.
func (h Locked) DistrustFilterMark() error {
	return h.log.diskError(h.log.filter.distrust())
}

// FinishFilter is called when no segment of the rewrite has a record that filter removes. It unlinks the unused
// segments and the journal's files, which may have some, and then durably ends FilterPending. keeps I25
func (r Rewrite) FinishFilter(filter BatchFilter) error {
	l := r.log
	var files []string
	err := l.WithLock(func(Locked) error {
		entries, err := l.dir.FS.ReadDir(l.Dir())
		for _, e := range entries {
			if logfile.IsUnused(e.Name()) {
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
			err = l.removeUnused(name)
		}
	}
	if err == nil {
		err = l.dir.Sync()
	}
	if err == nil {
		err = l.purgeJournal(filter)
	}
	if err != nil {
		return err
	}
	return l.WithLock(func(h Locked) error {
		mark := markFor(h.View, filter)
		return l.unlocked(func() error { return l.filter.store(mark) })
	})
}

// CheckRoom returns a *DiskFullError unless a temporary copy of size bytes leaves as much again for appends.
func CheckRoom(l *Log, size int64) error {
	usage, err := l.dir.FS.Usage(l.Dir())
	if err == nil && usage.Known() && usage.Usable < 2*size {
		cause := fmt.Errorf("rewriting a segment needs %d free bytes, and %d are free: %w", 2*size, usage.Usable, syscall.ENOSPC)
		return &DiskFullError{l.partition, cause}
	}
	return err
}

// Files is the log's directory, for reading and for temporary files.
func (l *Log) Files() *logfile.Dir { return l.dir }

// hideFiltered cuts the result of a read to whole batches, and takes the filtered records out of them. keeps I24
func (l *Log) hideFiltered(d *Data, filter BatchFilter, o ReadOptions) error {
	r := d.Regions[0]
	var head [record.HeaderSize]byte
	if err := logfile.ReadFull(r.File, head[:min(r.Len, record.HeaderSize)], r.Pos); err != nil {
		return err
	}
	size, err := record.EntrySize(head[:])
	if r.Len >= record.HeaderSize && !filter.Reaches(l.partition.Partition, record.Entry(head[:]).LeaderEpoch(), d.First) {
		return nil
	}
	if err != nil || size > r.Len {
		size = 0
	}
	size = min(r.Len, max(size, filteredReadMax))
	needed := 2 * size // the batches, and their filtered copy
	if err := o.reserve(needed); err != nil {
		return err
	}
	content, err := contentOf(r, size)
	if err != nil {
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
		if e.Codec() != record.None {
			needed = 2*size + record.ScannerBytes
		}
	}
	if err := o.reserve(needed); err != nil {
		return err
	}
	d.Regions[0].Len = d.Size
	if filtered, changed := filter.Apply(l.partition.Partition, content[:d.Size]); changed {
		d.Size = int64(len(filtered))
		d.Regions[0] = vfs.Region{File: vfs.Bytes(filtered), Len: d.Size}
	} else if d.Size == 0 {
		first := d.First
		d.Release()
		*d = Data{First: first, UpperBound: first}
	}
	return nil
}

// noteFilter remembers the journal's position after a new filter was set. No later entry has a record that it removes (I24).
func (l *Log) noteFilter() {
	j := l.journal()
	if j == nil {
		return
	}
	l.lock() // an append that began with the old filter ends first
	defer l.unlock()
	l.filter.begun.Store(&filterStart{l.config.Load().Filter, j.After(l.partition)})
}

// purgeJournal removes the records that filter removes from the journal's files. The logs of a topic get their filter together, so one
// purge serves them all.
func (l *Log) purgeJournal(filter BatchFilter) error {
	j := l.journal()
	if j == nil {
		return nil
	}
	return j.Purge(l.filter.journaledBefore(filter, j, l.partition))
}
