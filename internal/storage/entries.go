package storage

import (
	"iter"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// InspectWait is how long a read for the console or an admin request waits for remote storage.
const InspectWait = 3 * time.Second

// Entries yields copies of the batches that hold [from, limit), with one read each. It ends after an error.
func Entries(l *Log, from, limit Offset) iter.Seq2[record.Entry, error] {
	return func(yield func(record.Entry, error) bool) {
		for from < limit {
			e, err := l.entryAt(from, limit)
			if e == nil && err == nil {
				return
			}
			if !yield(e, err) || err != nil {
				return
			}
			from = e.LastOffset() + 1
		}
	}
}

func (l *Log) entryAt(offset, limit Offset) (record.Entry, error) {
	d, err := l.Read(offset, ReadOptions{Limit: limit, MinOneBatch: true, RemoteDeadline: time.Now().Add(InspectWait)})
	if err != nil || d.Size == 0 {
		return nil, err
	}
	defer d.Release()
	b, err := contentOf(d.Regions[0], d.Size)
	if d.Remote() { // Release reuses its buffer
		memory.MakeRoom(len(b))
		b = slices.Clone(b)
	}
	if err != nil {
		return nil, err
	}
	return record.FirstEntry(b)
}

// contentOf returns the first bytes of a region. It does not copy a region that is in memory.
func contentOf(r vfs.Region, bytes int64) ([]byte, error) {
	if content := r.InMemory(); content != nil {
		return content[:bytes], nil
	}
	content := memory.ForBatch(int(bytes))
	return content, logfile.ReadFull(r.File, content, r.Pos)
}
