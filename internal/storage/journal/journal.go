package journal

import (
	"cmp"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
)

const (
	// FileBytesMax is the largest and the default size of a file.
	FileBytesMax = 64 << 20
	filesMax     = 4
	// groupBytesMax bounds the memory of a group.
	groupBytesMax = 8 << 20
	// appendBytesMax is the size above which an fsync of the segment costs less than writing an append twice.
	appendBytesMax = 512 << 10
)

// Options configure Open.
type Options struct {
	FS        vfs.FS
	Dir       string // the log directory
	FileBytes int    // 0 means FileBytesMax
	Log       *slog.Logger
	// Checkpointed is called after files were released to make room. May be nil.
	Checkpointed func()
}

// A Journal is the journal of one log directory. It has no file, buffer or goroutine until a log adds an entry.
//
// The lock order is checkpointing, turn, mu. Logs are flushed under checkpointing alone, and call Add with their own lock held.
type Journal struct {
	o       Options
	damage  error // see Damage
	damages int   // how many Open has found

	checkpointing lock.Mutex // held while files are released

	// turn holds a token while a group is written. It guards the fields below.
	turn      chan struct{}
	current   *file  // nil until a group needs one
	sequence  uint64 // of the newest file
	number    uint64 // of the last group that was fsynced
	gathering gathering

	joined chan struct{} // holds a token after a group has got a waiter

	mu      lock.Mutex // guards the fields below, and those of streams
	pending *group     // nil if no entry waits
	streams map[TopicPartition]*Stream
	sealed  []*file                 // they get no more groups; the oldest first
	spares  []*file                 // released, for reuse
	files   int                     // current, sealed and spare
	added   map[TopicPartition]bool // the logs of which a file or a group may have bytes; see Purge
	// tainted means that the sealed and spare files may have bytes of any log, and must be removed instead of reused.
	tainted     bool
	retryAt     time.Time // no checkpoint starts in the background before
	pausedUntil time.Time // after a failed group, Add leaves everything out
	committing  bool      // the goroutine of Commit runs
	releasing   bool      // the goroutine of checkpoints runs
	recovered   bool      // Recovered was called
	closed      bool

	background sync.WaitGroup
}

var errClosed = errors.New("the journal is closed")

// Open reads the files that the last run left. They stay until each of their logs was replayed or forgotten: see Recovered.
// Errors: *VersionError, and those of the disk.
func Open(o Options) (*Journal, error) {
	o.FileBytes = cmp.Or(o.FileBytes, FileBytesMax)
	if o.Checkpointed == nil {
		o.Checkpointed = func() {}
	}
	j := &Journal{
		o: o, turn: make(chan struct{}, 1), joined: make(chan struct{}, 1),
		streams: map[TopicPartition]*Stream{}, added: map[TopicPartition]bool{},
	}
	if err := j.load(); err != nil {
		return nil, errors.Join(err, j.Abandon())
	}
	return j, nil
}

// Close flushes the logs and removes all files. After an error, the next Open finds those that are still needed.
func (j *Journal) Close() error {
	j.stop()
	j.checkpointing.Lock()
	err := j.removeAll()
	j.checkpointing.Unlock()
	return errors.Join(err, j.Abandon())
}

// Abandon closes the files and leaves them as they are.
func (j *Journal) Abandon() error {
	j.stop()
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	j.mu.Lock()
	open := append(j.sealed, j.spares...)
	j.sealed, j.spares = nil, nil
	j.mu.Unlock()
	var err error
	for _, f := range open {
		err = errors.Join(err, f.Close())
	}
	return err
}

// stop ends all writing, and seals the current file.
func (j *Journal) stop() {
	j.mu.Lock()
	j.closed = true
	j.mu.Unlock()
	j.background.Wait()
	j.turn <- struct{}{}
	j.seal()
	<-j.turn
}
