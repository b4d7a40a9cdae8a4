package storage

import (
	"iter"
	"time"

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
	b := make([]byte, d.Size)
	if err := logfile.ReadFull(d.Regions[0].File, b, d.Regions[0].Pos); err != nil {
		return nil, err
	}
	return record.FirstEntry(b)
}
