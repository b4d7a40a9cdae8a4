package kafka07

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/segments"
)

// ManagerOptions are the arguments of OpenManager.
type ManagerOptions struct {
	FS     vfs.FS
	Dir    string // created if missing
	Config Config // applies to each log
	// Delete is the retention policy, which is applied to each log every CleanInterval. If it is nil, nothing is
	// deleted.
	Delete        Policy
	CleanInterval time.Duration
	// Partitions is the number of partitions of a topic, unless the topic has more on disk. It is at least 1.
	Partitions int32
	Log        *slog.Logger // nil discards the output
}

// partitionsMax bounds ManagerOptions.Partitions, and the partition number in a directory's name.
const partitionsMax = 100_000

// logsMax bounds the logs that Create adds, because any producer can create topics.
const logsMax = 20_000

// openersMax is how many logs are opened and recovered at once.
const openersMax = 4

// A Manager owns a log directory. It keeps all its logs open, flushes them and applies retention. It has at most two
// goroutines: the flusher, while a flush is scheduled, and one for retention. Close ends both.
type Manager struct {
	o         ManagerOptions
	log       *slog.Logger
	flusher   flusher
	stop      context.CancelFunc // stops the retention goroutine
	retention sync.WaitGroup

	// mu guards the fields below. It is held while a log is created.
	mu         sync.RWMutex
	logs       map[TopicPartition]*Log
	failed     map[TopicPartition]error
	partitions map[string]int32 // by topic: the highest partition number plus one
	closed     bool
}

// OpenManager opens all logs in a directory and starts the background work. If a log cannot be opened, its files are
// kept, Failed reports it, and the other logs are still opened.
func OpenManager(o ManagerOptions) (*Manager, error) {
	o.FS = vfs.Cached(o.FS)
	o.Partitions = max(o.Partitions, 1)
	if o.Partitions > partitionsMax {
		return nil, &DirError{o.Dir, fmt.Errorf("%d partitions: at most %d", o.Partitions, partitionsMax)}
	}
	if err := o.Config.check(); err != nil {
		return nil, &DirError{o.Dir, err}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if err := makeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	dirs, err := ListPartitions(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	m := &Manager{
		o: o, log: o.Log,
		logs: map[TopicPartition]*Log{}, failed: map[TopicPartition]error{}, partitions: map[string]int32{},
	}
	var openers errgroup.Group // without a context, so that one failure does not cancel the other logs
	openers.SetLimit(openersMax)
	for _, d := range dirs {
		openers.Go(func() error {
			l, err := m.open(d.Partition, d.Dir)
			m.mu.Lock()
			defer m.mu.Unlock()
			m.register(d.Partition, l, err)
			return nil
		})
	}
	_ = openers.Wait()
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	if o.Delete != nil && o.CleanInterval > 0 {
		m.retention.Go(func() { segments.Repeat(ctx, o.CleanInterval, o.CleanInterval, m.applyRetention) })
	}
	return m, nil
}

// register records an opened log, or the error that kept it from opening. mu is held.
func (m *Manager) register(tp TopicPartition, l *Log, err error) {
	if err != nil {
		m.failed[tp] = err
		m.log.Error("cannot open a log", "partition", tp.String(), "error", err)
	} else {
		m.logs[tp] = l
	}
	m.partitions[tp.Topic] = max(m.partitions[tp.Topic], tp.Partition+1)
}

func (m *Manager) open(tp TopicPartition, dir string) (*Log, error) {
	return Open(Options{
		FS: m.o.FS, Dir: dir, Partition: tp, Config: m.o.Config, flusher: &m.flusher,
		Cut: func(c Cut) { m.log.Warn("log was recovered", "partition", tp.String(), "cut", c.String()) },
	})
}

// A PartitionDir is a partition's directory.
type PartitionDir struct {
	Partition TopicPartition
	Dir       string
}

// ListPartitions lists the partition directories in dir, sorted by topic and partition. It accepts both forms of
// ParseDirName, and ignores other entries.
func ListPartitions(fsys vfs.FS, dir string) ([]PartitionDir, error) {
	list, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var dirs []PartitionDir
	for _, d := range list {
		if tp, ok := ParseDirName(d.Name()); ok && d.IsDir() && tp.Partition < partitionsMax {
			dirs = append(dirs, PartitionDir{tp, path.Join(dir, d.Name())})
		}
	}
	slices.SortStableFunc(dirs, func(a, b PartitionDir) int {
		return cmp.Or(
			cmp.Compare(a.Partition.Topic, b.Partition.Topic),
			cmp.Compare(a.Partition.Partition, b.Partition.Partition),
		)
	})
	for i := 1; i < len(dirs); i++ {
		if dirs[i].Partition == dirs[i-1].Partition {
			return nil, &DirError{dir, fmt.Errorf("%s and %s are the same partition: move one of them away",
				path.Base(dirs[i-1].Dir), path.Base(dirs[i].Dir))}
		}
	}
	return dirs, nil
}

// Log returns a partition's log, or nil if it does not exist or could not be opened.
func (m *Manager) Log(tp TopicPartition) *Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.logs[tp]
}

// Logs returns all open logs, in no particular order.
func (m *Manager) Logs() []*Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	logs := make([]*Log, 0, len(m.logs))
	for _, l := range m.logs {
		logs = append(logs, l)
	}
	return logs
}

// Failed returns the error of each log that could not be opened.
func (m *Manager) Failed() map[TopicPartition]error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	failed := make(map[TopicPartition]error, len(m.failed))
	for tp, err := range m.failed {
		failed[tp] = err
	}
	return failed
}

// Partitions returns a topic's number of partitions: the number on disk or that of a new topic, whichever is larger.
func (m *Manager) Partitions(topic string) int32 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return max(m.partitions[topic], m.o.Partitions)
}

// A NoPartitionError means that a partition does not exist and cannot be created.
type NoPartitionError struct {
	Partition TopicPartition
	Reason    string
}

func (e *NoPartitionError) Error() string { return fmt.Sprintf("%s: %s", e.Partition, e.Reason) }

// Create returns a partition's log, and creates it if it does not exist.
func (m *Manager) Create(tp TopicPartition) (*Log, error) {
	if l := m.Log(tp); l != nil {
		return l, nil
	}
	if !legalTopic(tp.Topic) {
		return nil, &NoPartitionError{tp, "invalid topic name"}
	}
	if n := m.Partitions(tp.Topic); tp.Partition < 0 || tp.Partition >= n {
		return nil, &NoPartitionError{tp, fmt.Sprintf("the topic has %d partitions", n)}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch l, err := m.logs[tp], m.failed[tp]; {
	case m.closed:
		return nil, &FailedError{tp, errClosed}
	case l != nil:
		return l, nil
	case err != nil:
		return nil, err // a new log would replace the existing files
	case len(m.logs) >= logsMax:
		return nil, &NoPartitionError{tp, fmt.Sprintf("the limit of %d logs is reached", len(m.logs))}
	}
	l, err := m.open(tp, path.Join(m.o.Dir, DirName(tp)))
	if err != nil {
		return nil, err
	}
	m.register(tp, l, nil)
	return l, nil
}

// applyRetention applies the retention policy to each log.
func (m *Manager) applyRetention(ctx context.Context) {
	for _, l := range m.Logs() {
		if ctx.Err() != nil {
			return
		}
		deleted, err := l.DeleteSegments(m.o.Delete)
		for _, s := range deleted {
			m.log.Info("segment was deleted", "partition", l.partition.String(), "file", s.Name, "bytes", s.Bytes)
		}
		if err != nil {
			m.log.Error("cannot delete segments", "partition", l.partition.String(), "error", err)
		}
	}
}

// Close stops the background work, and flushes and closes all logs.
func (m *Manager) Close() error {
	m.stop()
	m.retention.Wait()
	m.flusher.stop()
	m.mu.Lock()
	m.closed = true
	logs := m.logs
	m.logs = nil
	m.mu.Unlock()
	var errs []error
	for _, l := range logs {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}
