package remotelog

import (
	"errors"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// ExpireRecords applies retention.exact to the records that are only in remote storage. It reads the store, so only the
// leader calls it. Followers take the log start offset from the leader.
func (l *Log) ExpireRecords() error {
	cfg := l.local.Config()
	nowMs, mayExpire := l.local.RetentionTime()
	if !cfg.Exact() || !mayExpire {
		return nil
	}
	before, err := l.local.View()
	if err != nil {
		return err
	}
	first := l.local.StartOffset()
	local := before.Segments[0].BaseOffset()
	files, err := l.filesOf(first, local, l.local.RemoteLookupDeadline(time.Now()))
	for _, f := range files {
		if first, err = f.firstUnexpired(nowMs - cfg.RetentionMs); err != nil {
			err = l.errorAt(first, err)
		}
		if first < f.to {
			break
		}
	}
	return errors.Join(err, l.local.WithLock(func(locked storage.Locked) error {
		if before.Truncated() {
			return nil
		}
		return locked.RaiseStart(min(first, local), storage.ExactKey)
	}))
}

// firstUnexpired returns the first offset of f's range whose record is not older than cutoff, or else the end of the range.
func (f segmentFile) firstUnexpired(cutoff int64) (Offset, error) {
	if f.MaxTimestamp < cutoff {
		return f.to, nil
	}
	x, err := f.reader.Index(f.deadline, f.Segment)
	if err != nil {
		return f.from, err
	}
	pos, _ := f.around(x, f.from, cutoff)
	b, err := f.seek(f, pos, f.Bytes, f.from, cutoff)
	if err != nil || b.Size == 0 { // a batch without a timestamp counts as being as old as its segment
		return f.from, err
	}
	e, buf, err := batchfile.ReadEntry(f, b)
	if err != nil {
		return f.from, err
	}
	defer logfile.PutBuffer(buf)
	return storage.FirstUnexpiredIn(e, max(f.from, b.First), cutoff)
}
