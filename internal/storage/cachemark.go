package storage

import (
	"bytes"
	"io"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The cache mark is the fsync mark of a log without fsync: the page cache that it names has every record that the log acknowledged.
// So it outlives a killed process, and nothing else. It needs no fsync, because whatever undoes a change of it also changes
// vfs.FS.CacheID. Kafka and older releases remove it. See docs/decisions/0076.
const cacheMarkPrefix = "09223372036854775807.cached-"

// A cacheMark is the state of that file.
type cacheMark struct {
	name string // empty if the file system cannot name its cache, so that there is no file
}

// CacheMarked reports whether the log has lost no write since MarkCached was called, in this run or an earlier one.
func (l *Log) CacheMarked() bool { return l.cacheMark.Load() != nil }

// MarkCached records that the log has every record that it acknowledged.
func (l *Log) MarkCached() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	name, err := l.cacheMarkName()
	if err == nil && name != "" {
		_, err = logfile.Touch(l.dir.FS, l.dir.Path(name))
	}
	if err != nil {
		return l.diskError(err)
	}
	l.cacheMark.Store(&cacheMark{name})
	return nil
}

func (l *Log) cacheMarkName() (string, error) {
	id, err := l.dir.FS.CacheID(l.Dir())
	if id == "" {
		return "", err
	}
	return cacheMarkPrefix + id + logfile.CleanedSuffix, nil
}

// loadCacheMark keeps the mark of the present cache, unless a write has failed, and removes any other.
func (op *loader) loadCacheMark() error {
	for _, name := range op.files.cacheMarks {
		present, err := op.cacheMarkName()
		if err != nil {
			return err
		}
		if name == present && !op.afterFailure && !op.files.failed {
			op.cacheMark.Store(&cacheMark{name})
		} else if err := op.dir.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// distrustCache is called before a segment of size bytes is cut at pos. A failed writeback can leave such bytes without a reboot.
func (op *loader) distrustCache(f io.ReaderAt, pos, size int64) error {
	if op.config.Load().Preallocate && pos < size {
		header := make([]byte, min(record.HeaderSize, size-pos))
		if err := logfile.ReadFull(f, header, pos); err != nil || len(bytes.TrimLeft(header, "\x00")) == 0 {
			return err // no write has begun there
		}
	}
	return op.dropUnflushedMarks()
}

// dropUnflushedMarks removes the marks by which a log without fsync shows that it has lost nothing. mu is held.
func (l *Log) dropUnflushedMarks() error {
	if mark := l.cacheMark.Swap(nil); mark != nil && mark.name != "" {
		if err := l.dir.Remove(mark.name); err != nil {
			return l.fail(err)
		}
	}
	if l.IdleMarked() {
		return l.storeMark(idleMarkName, &l.idle.marked, false)
	}
	return nil
}
