package logdir

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Manager opens, creates, moves and deletes the logs in the node's directories, and runs their background work. Its lists of logs
// leave out the metadata log.
type Manager struct {
	*dirSet
	*logTable

	cleaner   *cleaner.Cleaner
	retention *retention
	remover   removals
	prober    *prober

	flushSlots  chan struct{}                           // shared by all logs
	mayDefer    func(TopicPartition) (kmeta.UUID, bool) // see Defer
	deleteDelay atomic.Int64                            // ms

	preferred map[TopicPartition]*dataDir // see Prefer; guarded by mu

	stop  context.CancelFunc // of the background loops; nil until Start, and guarded by mu
	loops sync.WaitGroup
}

// OpenManager locks and reads the directories, and removes temporary files and clean shutdown files. It formats nothing
// (see Format) and opens no log. An error names the directory and the remedy. An unreadable directory is only taken
// offline, unless it is the metadata directory or no other is usable.
func OpenManager(o ManagerOptions) (*Manager, error) {
	if len(o.Dirs) == 0 {
		return nil, errors.New("no log directory is configured: set log.dirs")
	}
	o = o.withDefaults()
	m := &Manager{dirSet: newDirSet(o), logTable: newLogTable(), prober: newProber(), flushSlots: make(chan struct{}, timedFlushesMax)}
	m.cleaner = cleaner.New(o.Cleaner, m.compacted, m.o.Events, o.Log)
	m.retention = &retention{
		dirs: m.dirSet, logs: m.logTable, cleaner: m.cleaner, log: o.Log, refreshWatermark: m.refreshWatermark,
	}
	m.SetDiskPercent(o.DiskPercent)
	m.SetDeleteDelay(o.SegmentDeleteDelayMs)
	if err := m.readDirs(); err != nil {
		return nil, errors.Join(err, m.unlock())
	}
	return m, nil
}

func (m *Manager) readDirs() error {
	if err := m.openDirs(m.prober.notify); err != nil {
		return err
	}
	if err := m.checkDirs(); err != nil {
		return err
	}
	if err := m.openJournals(); err != nil {
		return err
	}
	usable, err := m.markDirsInUse()
	if err != nil {
		return err
	}
	m.storedWatermarks = mergeWatermarks(usable)
	m.knowsUsedLogs = listUsedLogs(m.dirs)
	if err := m.loadKnownDirs(); err != nil {
		return err
	}
	if err := m.recoverMoves(); err != nil {
		return err
	}
	m.copyMetas()
	return nil
}

// timedFlushesMax bounds the fsyncs for flush.ms, or in place of the journal, that run at once. Each blocks a thread.
const timedFlushesMax = 64

// A DirsOfflineError refuses to create a log that may exist in an unreadable directory. The new, empty log would
// replace it.
type DirsOfflineError struct {
	Partition TopicPartition
	Dirs      []string
}

func (e *DirsOfflineError) Error() string {
	return fmt.Sprintf("%s: cannot create the log because log directories %v are offline and may hold it",
		e.Partition, e.Dirs)
}

// SetDeleteDelay sets log.segment.delete.delay.ms for partitions that are deleted from now on.
func (m *Manager) SetDeleteDelay(ms int64) { m.deleteDelay.Store(ms) }

// DynamicSettings returns the current values of SetCleaner, SetDiskPercent and SetDeleteDelay.
func (m *Manager) DynamicSettings() (c cleaner.Settings, diskPercent float64, deleteDelayMs int64) {
	return m.cleaner.Settings(), math.Float64frombits(m.retention.diskPercent.Load()), m.deleteDelay.Load()
}

// MetadataLog opens __cluster_metadata-0 in the metadata directory. Later calls return the same log. Manager.Close
// closes it.
func (m *Manager) MetadataLog(c storage.Config) (*storage.Log, error) {
	stripe := m.stripe(logfile.MetadataPartition)
	stripe.Lock()
	defer stripe.Unlock()
	m.mu.RLock()
	l, closed := m.metadataLog, m.closed
	m.mu.RUnlock()
	if closed {
		return nil, errClosed
	}
	if l != nil {
		return l, nil
	}
	l, err := storage.OpenLog(storage.LogOptions{
		FS:        m.o.FS,
		Dir:       path.Join(m.metadataDir.path, logfile.MetadataPartition.String()),
		Partition: logfile.MetadataPartition,
		TopicID:   kmeta.MetadataTopicID,
		Config:    c,
		Metadata:  true,
		Headroom:  m.metadataHeadroom(),
		Events:    m.o.Events,
	})
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.metadataLog = l
	return l, nil
}

// A DirInfo describes a data directory.
type DirInfo struct {
	Path   string
	ID     kmeta.UUID // directory.id
	Usage  vfs.Usage
	Disk   DiskState
	Err    error // why it is offline, or nil
	Logs   []*storage.Log
	Failed map[TopicPartition]error // partitions whose log could not be opened, and why
	// Freeing is the size of the deleted logs whose files are not removed yet.
	Freeing int64
	// Cordoned means that it takes no new logs. The controller learns of that with the next heartbeat.
	Cordoned bool
}

// Dirs describes the data directories, in the order of log.dirs.
func (m *Manager) Dirs() []DirInfo {
	infos := make([]DirInfo, 0, len(m.o.Dirs))
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		info := DirInfo{Path: d.path, ID: d.id(), Err: d.offline(), Freeing: m.remover.bytesIn(d), Failed: map[TopicPartition]error{}}
		info.Disk = m.diskState(d)
		if info.Err == nil {
			if usage, err := m.watched.RecentUsage(d.path); err != nil {
				m.log.Warn("size of a log directory's volume is unknown", "directory", d.path, "error", err)
			} else {
				info.Usage = usage
			}
		}
		for _, h := range m.logsIn(d, nil) {
			info.Logs = append(info.Logs, h.log)
		}
		m.mu.RLock()
		info.Cordoned = slices.Contains(m.cordoned, d)
		for tp, f := range m.failed {
			if f.dir == d {
				info.Failed[tp] = f.err
			}
		}
		m.mu.RUnlock()
		infos = append(infos, info)
	}
	return infos
}
