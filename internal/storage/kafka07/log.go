package kafka07

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A Config holds a log's size limits and flush settings.
type Config struct {
	SegmentBytes    int64         // the size at which the log rolls a new segment
	MessageBytesMax int           // the largest payload that may be appended
	FlushMessages   int64         // an append flushes if this many messages are unflushed; 0 disables it
	FlushInterval   time.Duration // the age at which an unflushed message is flushed; 0 disables it
}

// DefaultConfig returns the defaults of Kafka 0.7.
func DefaultConfig() Config {
	return Config{SegmentBytes: 512 << 20, MessageBytesMax: 1_000_000, FlushMessages: 500, FlushInterval: 3 * time.Second}
}

func (c Config) check() error {
	switch {
	case c.SegmentBytes < 1:
		return fmt.Errorf("segments of %d bytes", c.SegmentBytes)
	case c.MessageBytesMax < 0 || c.MessageBytesMax > PayloadMax:
		return fmt.Errorf("messages of at most %d bytes: an entry holds %d", c.MessageBytesMax, PayloadMax)
	case c.FlushMessages < 0 || c.FlushInterval < 0:
		return fmt.Errorf("invalid flush settings: %d messages, %v", c.FlushMessages, c.FlushInterval)
	}
	return nil
}

// Options are the arguments of Open.
type Options struct {
	FS        vfs.FS
	Dir       string // the partition's directory; created if missing
	Partition TopicPartition
	Config    Config
	Cut       func(Cut) // called for each range of bytes that Open truncates or ignores; may be nil
	flusher   *flusher  // shared with other logs; if nil, the log has its own
}

// A Log is the log of one partition. All methods may be called from any goroutine.
//
// An append writes the file, then stores the segment's size, then stores end. So a reader that loads end first and the
// segments afterwards finds every byte below end.
type Log struct {
	partition   TopicPartition
	fs          vfs.FS
	dir         string
	config      Config
	lock        io.Closer
	segments    segments.List[*segment] // never empty; the last is the active one, which the log holds open
	end         atomic.Int64
	failure     atomic.Pointer[FailedError]
	flusher     *flusher
	ownsFlusher bool // flusher is not shared, so Close stops it
	syncs       segments.SyncGroup

	// deleting serializes deletions of segments. It is taken before mu, and held while files are removed.
	deleting sync.Mutex

	// mu guards the fields below and every change to the log. It is held during writes and rolls, but not during the
	// fsync of a flush.
	mu          sync.Mutex
	closed      bool
	active      vfs.File
	nameDurable bool      // the active file's directory entry is fsynced
	appended    int64     // messages appended since Open
	flushed     int64     // how many of them are flushed
	dirtySince  time.Time // no unflushed append is older than this; unused while all are flushed
	queued      bool      // a flush is scheduled with the flusher
}

// Open opens a log, recovers its newest file, and flushes it. It locks the directory until Close.
func Open(o Options) (_ *Log, err error) {
	o.FS = vfs.Cached(o.FS)
	if err := o.Config.check(); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Partition, err)
	}
	l := &Log{partition: o.Partition, fs: o.FS, dir: o.Dir, config: o.Config, flusher: o.flusher}
	if l.flusher == nil {
		l.flusher, l.ownsFlusher = &flusher{}, true
	}
	if err := makeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	if l.lock, err = o.FS.Lock(path.Join(o.Dir, lockName)); err != nil {
		return nil, &DirError{o.Dir, err}
	}
	defer func() {
		if err != nil {
			l.closeFiles()
		}
	}()
	files, err := listFiles(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		if err := l.create(0); err != nil {
			return nil, err
		}
		return l, nil
	}
	if err := l.load(files, o.Cut); err != nil {
		return nil, err
	}
	return l, nil
}

// load builds the segments from the existing files, and recovers the newest.
func (l *Log) load(files []fileInfo, report func(Cut)) (err error) {
	if report == nil {
		report = func(Cut) {}
	}
	segs := make([]*segment, len(files))
	for i, f := range files {
		segs[i] = &segment{fs: l.fs, dir: l.dir, name: f.name, base: f.base}
		size := f.size
		if i+1 < len(files) && f.end() > files[i+1].base {
			size = int64(files[i+1].base - f.base)
			report(Cut{
				Partition: l.partition, File: f.name, Pos: size, Offset: files[i+1].base, Bytes: f.size - size,
				Reason: &GapError{f.end(), files[i+1].base},
			})
		}
		segs[i].size.Store(size)
	}
	l.segments.Store(segs)
	last := segs[len(segs)-1]
	if l.active, err = last.acquire(); err != nil {
		return err
	}
	if err := l.recover(last, report); err != nil {
		return err
	}
	l.end.Store(int64(last.end()))
	// An earlier process may have left unflushed messages. They would add to the number that I6 allows this one.
	if err := l.active.Sync(); err != nil {
		return err
	}
	l.nameDurable = true
	return l.fs.SyncDir(l.dir)
}

// makeDir creates a directory, and fsyncs its parent.
func makeDir(fsys vfs.FS, dir string) error {
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// The fsync is needed even if the directory existed, because a killed process may have created it just before.
	return fsys.SyncDir(path.Dir(path.Clean(dir)))
}

// create adds an empty active segment at base. mu is held, or the log is not shared yet.
func (l *Log) create(base Offset) error {
	s := &segment{fs: l.fs, dir: l.dir, name: fileName(base), base: base}
	f, err := l.fs.OpenFile(s.path(), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	s.desc.Adopt(f)
	l.active, l.nameDurable = f, false
	l.end.Store(int64(base))
	l.segments.Append(s)
	return nil
}

// Partition returns the log's partition.
func (l *Log) Partition() TopicPartition { return l.partition }

// FirstOffset returns the offset of the oldest entry. EndOffset returns the offset that the next entry gets.
func (l *Log) FirstOffset() Offset { return l.segments.Load()[0].base }
func (l *Log) EndOffset() Offset   { return Offset(l.end.Load()) }

// Err returns the I/O error that failed the log, or nil.
func (l *Log) Err() error {
	if err := l.failure.Load(); err != nil {
		return err
	}
	return nil
}

// checkUsable returns a *FailedError if the log has failed or is closed. mu is held.
func (l *Log) checkUsable() error {
	if err := l.failure.Load(); err != nil {
		return err
	}
	if l.closed {
		return &FailedError{l.partition, errClosed}
	}
	return nil
}

// fail marks the log as failed until it is reopened, because the state of its files is unknown.
func (l *Log) fail(err error) error {
	l.failure.CompareAndSwap(nil, &FailedError{l.partition, err})
	return l.failure.Load()
}

// Close flushes and closes the log. Reads and sends that are in progress can finish.
func (l *Log) Close() error {
	if l.ownsFlusher {
		l.flusher.stop()
	}
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.mu.Unlock()
	err := l.Flush()
	l.deleting.Lock()
	defer l.deleting.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(err, l.closeFiles())
}

// closeFiles closes the segments and releases the directory's lock. mu is held, or the log is not shared yet.
func (l *Log) closeFiles() error {
	if l.closed {
		return nil
	}
	l.closed = true
	segs := l.segments.Load()
	if l.active != nil {
		segs[len(segs)-1].release()
	}
	for _, s := range segs {
		s.desc.Retire()
	}
	return l.lock.Close()
}

// A SegmentInfo describes a file of the log.
type SegmentInfo struct {
	Name     string
	Base     Offset
	Bytes    int64
	Modified time.Time // the file's modification time
	Active   bool      // the newest, which is never deleted
}

// Segments describes the log's files, oldest first.
func (l *Log) Segments() ([]SegmentInfo, error) {
	segs := l.segments.Load()
	infos := make([]SegmentInfo, 0, len(segs))
	for i, s := range segs {
		info, err := l.fs.Stat(s.path())
		if errors.Is(err, os.ErrNotExist) && s.base < l.FirstOffset() {
			continue // deleted meanwhile
		}
		if err != nil {
			return nil, err
		}
		infos = append(infos, SegmentInfo{s.name, s.base, s.size.Load(), info.ModTime(), i == len(segs)-1})
	}
	return infos, nil
}
