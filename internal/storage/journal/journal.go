package journal

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
)

const (
	// FileBytesMax is the largest and the default size of a file.
	FileBytesMax = 32 << 20
	filesMax     = 8
	// groupBytesMax bounds the memory of a group.
	groupBytesMax = 8 << 20
)

// Options configure Open.
type Options struct {
	FS        vfs.FS
	Dir       string // the log directory
	FileBytes int    // 0 means FileBytesMax
	Log       *slog.Logger
	// Checkpointed is called after files were released, at most once in a cycle of the checkpoint. May be nil.
	Checkpointed func()
	// Usable returns an error while the directory is offline. No entries are parked then. May be nil.
	Usable func() error
}

// A Journal is the journal of one log directory. It has no file, buffer or goroutine until a log adds an entry.
//
// The lock order is releasing, turn, mu. Logs are flushed under releasing at most, and call Add with their own lock held.
type Journal struct {
	o       Options
	damage  error // see Damage
	inDoubt bool  // see InDoubt
	damages int   // how many Open has found

	releasing lock.RWMutex // held while files are released, and for reading during a replay

	// turn holds a token while a group is written. It guards the fields below.
	turn      chan struct{}
	current   *file  // nil until a group needs one; it changes under mu too
	sequence  uint64 // of the newest file
	number    uint64 // of the last group that was fsynced
	gathering gathering

	joined chan struct{} // holds a token after a group has got a waiter
	busy   atomic.Bool   // see Stream.Busy
	way    atomic.Uint32 // a copy of chooser.way

	mu      lock.Mutex // guards the fields below, and those of streams
	streams map[TopicPartition]*Stream
	former  map[TopicPartition]serial // the last group of each forgotten stream, while a file may have it

	pending     *group    // nil if no entry waits
	taken       serial    // the last group that gets no more entries
	lastMembers int       // how many that group has
	finished    serial    // the last group that was fsynced or has failed
	pausedUntil time.Time // after a failed group, Add leaves everything out
	committing  bool      // the goroutine of Commit runs
	syncs       SyncStats

	chooser chooser
	rounds  rounds

	sealed   []*file  // they get no more groups; the oldest first
	obsolete []string // the paths of parked files that no log needs, and of the last run's spare files
	expired  serial   // a file with bytes of this group or an earlier one is removed soon

	schedule       schedule
	timer          *time.Timer // calls checkpoint
	flushes        int         // running calls of flushOnSchedule
	releaseStarted bool        // releaseOnSchedule runs
	retryAt        time.Time   // of a failed release; zero after one that succeeded
	reportAt       cycles      // the earliest next call of Options.Checkpointed

	recovered bool // the logs have had their chance to replay the files of the last run
	closed    bool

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
	if o.Usable == nil {
		o.Usable = func() error { return nil }
	}
	j := &Journal{
		o: o, turn: make(chan struct{}, 1), joined: make(chan struct{}, 1),
		streams: map[TopicPartition]*Stream{}, former: map[TopicPartition]serial{},
		rounds: rounds{gathered: make(chan struct{}, 1), slots: make(chan struct{}, roundFlushesMax)},
	}
	if err := j.load(); err != nil {
		return nil, errors.Join(err, j.Abandon())
	}
	return j, nil
}

// Close flushes the logs and removes all files. After an error, the next Open finds those that are still needed.
func (j *Journal) Close() error {
	j.stop()
	j.releasing.Lock()
	err := errNotReplayed
	if j.isRecovered() {
		err = j.removeAll()
	}
	j.releasing.Unlock()
	if parked := j.Stats().ParkedLogs; err == nil && parked > 0 {
		err = fmt.Errorf("the journal has records of %d partitions whose logs are not open", parked)
	}
	return errors.Join(err, j.Abandon())
}

var errNotReplayed = errors.New("the journal of the last run was not replayed")

func (j *Journal) isRecovered() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.recovered
}

// Abandon closes the files and leaves them as they are.
func (j *Journal) Abandon() error {
	j.stop()
	j.releasing.Lock()
	defer j.releasing.Unlock()
	j.mu.Lock()
	open := j.sealed
	j.sealed = nil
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
	if j.timer != nil {
		j.timer.Stop()
	}
	j.mu.Unlock()
	j.background.Wait()
	j.turn <- struct{}{}
	j.seal()
	<-j.turn
}
