package logdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// ManagerOptions configure a Manager. Times are in milliseconds. An interval that is zero, negative or above 292 years
// turns its task off.
type ManagerOptions struct {
	FS   vfs.FS
	Dirs []string // log.dirs
	// MetadataDir holds __cluster_metadata-0. The default is Dirs[0].
	MetadataDir string
	// LostDirs is log.dirs.lost: the ids of directories whose partitions may be recreated empty.
	LostDirs []string
	// MetadataRequired refuses partitions without a metadata log, because nothing identifies them.
	MetadataRequired bool
	// RemotePartitions means that other nodes may depend on the metadata log, so damage to it is refused even without
	// partitions here.
	RemotePartitions bool
	// MetadataIsCopy means that this node is no controller. After a crash, its metadata log is cut at any damage.
	MetadataIsCopy bool
	// Locks is the result of LockDirs, or nil. The Manager takes over the locks of its directories.
	Locks     *DirLocks
	NodeID    int32
	ClusterID string // must match meta.properties; if "", the directories must agree

	RecoveryThreads           int   // num.recovery.threads.per.data.dir
	FlushCheckpointMs         int64 // log.flush.offset.checkpoint.interval.ms
	LogStartCheckpointMs      int64 // log.flush.start.offset.checkpoint.interval.ms
	HighWatermarkCheckpointMs int64 // replica.high.watermark.checkpoint.interval.ms
	RetentionCheckMs          int64 // log.retention.check.interval.ms
	InitialTaskDelayMs        int64 // log.initial.task.delay.ms
	ProducerExpirationCheckMs int64 // producer.id.expiration.check.interval.ms
	// SegmentDeleteDelayMs is log.segment.delete.delay.ms: how long a deleted partition's directory stays.
	// SetDeleteDelay changes it.
	SegmentDeleteDelayMs int64
	// Cleaner is the log.cleaner settings, which SetCleaner changes. The zero value compacts nothing.
	Cleaner cleaner.Settings
	Disk    DiskOptions // when a directory counts as full
	// JournalFileBytes is the size of a journal file, for tests. With 0 it follows from the size of the volume.
	JournalFileBytes int64
	// DiskPercent is retention.disk.percent, which SetDiskPercent changes. 0 means no limit.
	DiskPercent float64
	// ConfigFor returns a topic's settings when one of its logs is opened. If nil, logs get the defaults.
	ConfigFor func(topic string) storage.Config
	Events    func(storage.Event) // may be nil; must not block
	Outdated  func() bool         // see storage.LogOptions
	// BackOnline is called after failed logs or directories are online again, so that the replicas get their new logs.
	// May be nil. The Manager holds no lock while it runs, and waits for it when closing.
	BackOnline func()
	// LedElsewhere reports whether another broker leads a partition, so that this one can copy it again. It may be nil.
	LedElsewhere func(TopicPartition) bool
	// RetentionTime is storage.LogOptions.RetentionTime.
	RetentionTime func(TopicPartition) (nowMs int64, decides bool)
	// HighWatermark returns a partition's high watermark, for retention and the checkpoint. If it is nil or returns
	// false, the checkpointed value is used. The Manager holds no lock while it runs.
	HighWatermark func(TopicPartition) (Offset, bool)
	Log           *slog.Logger // nil discards the output
}

// A Manager owns the log directories: their locks, meta.properties, checkpoints, clean shutdown files and logs. Its
// lists of logs leave out the metadata log.
//
// The lock order is a stripe, a directory's mu, mu. No disk access or callback runs under mu.
type Manager struct {
	o             ManagerOptions
	log           *slog.Logger
	watched       *vfs.Watched // behind o.FS
	dirs          []*dataDir   // those of o.Dirs and, last, a metadata directory that is not among them
	metadataDir   *dataDir
	meta          Meta
	previousEpoch int64
	known         knownDirs
	flushSlots    chan struct{} // shared by all logs

	// See Defer.
	mayDefer        func(TopicPartition) (kmeta.UUID, bool)
	openAllDeferred func(context.Context)

	// stripes serialise the creation and deletion of each partition.
	stripes [1024]lock.Mutex
	seed    maphash.Seed

	mu       lock.RWMutex // guards the fields below
	logs     map[TopicPartition]*managedLog
	cordoned []*dataDir
	failed   map[TopicPartition]failedLog // logs that could not be opened
	deferred map[TopicPartition]deferredLog
	// storedWatermarks are the high watermarks from the checkpoints of the last run.
	storedWatermarks map[TopicPartition]Offset
	metadataLog      *storage.Log
	moves            map[TopicPartition]*move
	keep             keepFunc // the argument of LoadLogs
	started          bool
	closed           bool

	cleaner     *cleaner.Cleaner
	diskPercent atomic.Uint64 // the bits of a float64
	preferFree  atomic.Bool
	deleteDelay atomic.Int64 // ms
	remover     removals
	prober      *prober
	stop        context.CancelFunc // of the background loops
	loops       sync.WaitGroup
}

// timedFlushesMax bounds the fsyncs for flush.ms, or in place of the journal, that run at once. Each blocks a thread.
const timedFlushesMax = 64

// A managedLog is an open log with its checkpoint state.
type managedLog struct {
	loss Loss // as found when it was opened

	tp  TopicPartition
	log *storage.Log
	dir *dataDir

	// saved is the log's entry in each checkpoint file, and next the entry being written. Guarded by dir.mu.
	saved [checkpointKinds]savedOffset
	next  savedOffset

	// watermark is the latest known high watermark, at first the checkpointed one, or -1.
	watermark atomic.Int64
	// expired means that retention.exact has deleted segments whose records the journal may still have.
	expired atomic.Bool
}

type savedOffset struct {
	offset Offset
	ok     bool // there is an entry
}

// A failedLog is a partition whose log could not be opened; its files stay as they are.
type failedLog struct {
	dir  *dataDir
	name string // of its directory
	err  error
	// afterFailure: see Manager.open.
	afterFailure bool
}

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

// OpenManager locks and reads the directories, and removes temporary files and clean shutdown files. It formats nothing
// (see Format) and opens no log. An error names the directory and the remedy. An unreadable directory is only taken
// offline, unless it is the metadata directory or no other is usable.
func OpenManager(o ManagerOptions) (_ *Manager, err error) {
	if len(o.Dirs) == 0 {
		return nil, errors.New("no log directory is configured: set log.dirs")
	}
	if o.MetadataDir == "" {
		o.MetadataDir = o.Dirs[0]
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.ConfigFor == nil {
		o.ConfigFor = func(string) storage.Config { return storage.DefaultConfig() }
	}
	if o.BackOnline == nil {
		o.BackOnline = func() {}
	}
	if o.Events == nil {
		o.Events = func(storage.Event) {}
	}
	watched := vfs.Watch(vfs.Cached(o.FS), append(slices.Clone(o.Dirs), o.MetadataDir)...)
	o.FS = segments.CachedFS(watched)
	m := &Manager{
		o:                o,
		watched:          watched,
		log:              o.Log,
		seed:             maphash.MakeSeed(),
		logs:             map[TopicPartition]*managedLog{},
		failed:           map[TopicPartition]failedLog{},
		storedWatermarks: map[TopicPartition]Offset{},
		prober:           newProber(),
		moves:            map[TopicPartition]*move{},
		flushSlots:       make(chan struct{}, timedFlushesMax),
	}
	m.cleaner = cleaner.New(o.Cleaner, m.compacted, o.Events, o.Log)
	m.SetDiskPercent(o.DiskPercent)
	m.SetDeleteDelay(o.SegmentDeleteDelayMs)
	defer func() {
		if err != nil {
			err = errors.Join(err, m.unlock())
		}
	}()
	if err := m.openDirs(); err != nil {
		return nil, err
	}
	if err := m.checkDirs(); err != nil {
		return nil, err
	}
	if err := m.openJournals(); err != nil {
		return nil, err
	}
	if err := m.markDirsInUse(); err != nil {
		return nil, err
	}
	if err := m.loadKnownDirs(); err != nil {
		return nil, err
	}
	if err := m.recoverMoves(); err != nil {
		return nil, err
	}
	m.adoptLogStarts()
	m.copyMetas()
	return m, nil
}

func (m *Manager) openDirs() error {
	paths := slices.Clone(m.o.Dirs)
	if !slices.Contains(paths, m.o.MetadataDir) {
		paths = append(paths, m.o.MetadataDir)
	}
	for i, p := range paths {
		if slices.Contains(paths[:i], p) {
			return dirErrorf(p, "is listed twice in log.dirs")
		}
		d, err := openDir(m.o.FS, m.log, p, m.o.Locks)
		if err != nil {
			return err
		}
		d.onFailure = m.prober.notify
		d.recoverySlots = make(chan struct{}, max(1, m.o.RecoveryThreads))
		if i >= len(m.o.Dirs) {
			d.metadataOnly = true
			d.found.live = slices.DeleteFunc(d.found.live, func(f foundDir) bool {
				return f.tp.Topic != logfile.MetadataTopic
			})
			d.found.deleted = nil
		}
		m.dirs = append(m.dirs, d)
		if p == m.o.MetadataDir {
			m.metadataDir = d
		}
	}
	return nil
}

// checkDirs finds the conditions that must stop a start, before anything is changed.
func (m *Manager) checkDirs() (err error) {
	if err := m.metadataDir.offline(); err != nil {
		return dirErrorf(m.metadataDir.path, "the metadata directory cannot be used: %w", err)
	}
	if m.fewestPartitions(nil) == nil {
		return dirErrorf(m.dirs[0].path, "no directory of log.dirs can be used: %w", m.dirs[0].offline())
	}
	if m.meta, err = checkMetas(m.dirs, m.o.NodeID, m.o.ClusterID); err != nil {
		return err
	}
	holders := make(map[TopicPartition]*dataDir)
	for _, d := range m.dirs {
		for _, f := range d.found.live {
			if f.tp.Topic == logfile.MetadataTopic {
				if d != m.metadataDir || f.tp != logfile.MetadataPartition {
					return dirErrorf(d.path, "found %s, which belongs only in the metadata directory %s: "+
						"set metadata.log.dir to where the metadata log is, or move the other away",
						f.name, m.metadataDir.path)
				}
				continue
			}
			if other := holders[f.tp]; other != nil {
				return dirErrorf(d.path, "found %s, and in %s too: move one of them away", f.name, other.path)
			}
			holders[f.tp] = d
		}
		d.found.live = slices.DeleteFunc(d.found.live, func(f foundDir) bool { return f.tp == logfile.MetadataPartition })
	}
	check := storage.MetadataCheck{
		FS: m.o.FS, Dir: path.Join(m.metadataDir.path, logfile.MetadataPartition.String()),
		Clean: m.metadataDir.clean, Required: m.o.MetadataRequired, SomePartition: m.firstPartition(),
		RemotePartitions: m.o.RemotePartitions, Copy: m.o.MetadataIsCopy,
	}
	if err := check.Run(); err != nil {
		if m.metadataDir.leftByZooKeeper() {
			return dirErrorf(m.metadataDir.path, "meta.properties has version=0 and there is no metadata log, "+
				"so this broker used ZooKeeper: migrate to KRaft with Kafka 3.9 first")
		}
		return &DirError{check.Dir, err}
	}
	return nil
}

func (m *Manager) markDirsInUse() error {
	m.previousEpoch = -1
	first := true
	var usable []*dataDir
	for _, d := range m.dirs {
		if d.offline() != nil {
			continue
		}
		d.releaseReserveAtStart(m.o.Disk)
		err := d.markInUse()
		if err == nil && d.meta.DirectoryID == (kmeta.UUID{}) {
			meta := Meta{ClusterID: m.meta.ClusterID, NodeID: m.meta.NodeID, DirectoryID: kmeta.RandomUUID()}
			if err = writeMeta(m.o.FS, d.path, meta); err == nil {
				d.setMeta(meta)
			}
		}
		if err != nil {
			if d == m.metadataDir {
				return dirErrorf(d.path, "the metadata directory cannot be used: %w", err)
			}
			d.fail(err)
			continue
		}
		if d.metadataOnly {
			continue
		}
		if first {
			m.previousEpoch, first = d.brokerEpoch, false
		} else if d.brokerEpoch != m.previousEpoch {
			m.previousEpoch = -1
		}
		usable = append(usable, d)
	}
	m.storedWatermarks = mergeWatermarks(usable)
	m.meta.DirectoryID = m.metadataDir.meta.DirectoryID
	return nil
}

// SetDeleteDelay sets log.segment.delete.delay.ms for partitions that are deleted from now on.
func (m *Manager) SetDeleteDelay(ms int64) { m.deleteDelay.Store(ms) }

// DynamicSettings returns the current values of SetCleaner, SetDiskPercent and SetDeleteDelay.
func (m *Manager) DynamicSettings() (c cleaner.Settings, diskPercent float64, deleteDelayMs int64) {
	return m.cleaner.Settings(), math.Float64frombits(m.diskPercent.Load()), m.deleteDelay.Load()
}

// event passes an event without an offset to ManagerOptions.Events. tp is zero for an event of a directory.
func (m *Manager) event(tp TopicPartition, kind storage.EventKind, format string, args ...any) {
	m.o.Events(storage.Event{Partition: tp, Kind: kind, Offset: -1, Cause: fmt.Sprintf(format, args...)})
}

func (m *Manager) stripe(tp TopicPartition) *lock.Mutex {
	h := maphash.Comparable(m.seed, tp)
	return &m.stripes[h%uint64(len(m.stripes))]
}

// managed returns a partition's open log, or nil.
func (m *Manager) managed(tp TopicPartition) *managedLog {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.logs[tp]
}

// lookup returns a partition's open log or nil, why its log could not be opened, and whether the Manager is closed.
func (m *Manager) lookup(tp TopicPartition) (_ *managedLog, _ failedLog, closed bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.logs[tp], m.failed[tp], m.closed
}

// Log returns an open log, or nil.
func (m *Manager) Log(tp TopicPartition) *storage.Log {
	if h := m.managed(tp); h != nil {
		return h.log
	}
	return nil
}

// Logs returns all open logs, in no order.
func (m *Manager) Logs() []*storage.Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	logs := make([]*storage.Log, 0, len(m.logs))
	for _, h := range m.logs {
		logs = append(logs, h.log)
	}
	return logs
}

// logsIn appends the open logs of directory d, or of all directories if d is nil.
func (m *Manager) logsIn(d *dataDir, held []*managedLog) []*managedLog {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, h := range m.logs {
		if d == nil || h.dir == d {
			held = append(held, h)
		}
	}
	return held
}

// HasPartitions reports whether the directories held any partition at the start. Call it before LoadLogs.
func (m *Manager) HasPartitions() bool { return m.firstPartition() != "" }

// CheckpointedHighWatermark returns the high watermark that was stored when the partition's log was opened, clamped to the
// log's start and end offsets. Without a stored one it is the log start offset.
func (m *Manager) CheckpointedHighWatermark(tp TopicPartition) Offset {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if h := m.logs[tp]; h != nil {
		return min(max(m.storedWatermarks[tp], h.log.LocalStartOffset()), h.log.EndOffset())
	}
	return m.storedWatermarks[tp]
}

// refreshWatermark updates h.watermark from ManagerOptions.HighWatermark.
func (m *Manager) refreshWatermark(h *managedLog) {
	if m.o.HighWatermark != nil {
		if hw, ok := m.o.HighWatermark(h.tp); ok {
			h.watermark.Store(int64(hw))
		}
	}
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

// errClosed is returned after Close or Abort.
var errClosed = errors.New("the log manager is closed")

// Meta is what meta.properties says; its DirectoryID is the metadata directory's.
func (m *Manager) Meta() Meta { return m.meta }

// PreviousBrokerEpoch is the broker epoch in the clean shutdown files, or -1 if the last shutdown was unclean.
func (m *Manager) PreviousBrokerEpoch() int64 { return m.previousEpoch }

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

// Close stops the background work, closes every log and writes the checkpoints. A directory whose logs all closed
// without error gets a clean shutdown file with brokerEpoch. The locks are released last. Only the first call of Close
// or Abort does anything.
func (m *Manager) Close(brokerEpoch int64) error {
	if !m.stopWork() {
		return nil
	}
	errs := make([]error, len(m.dirs))
	var group sync.WaitGroup
	for i, d := range m.dirs {
		group.Go(func() { errs[i] = m.closeDir(d, brokerEpoch) })
	}
	group.Wait()
	return errors.Join(append(errs, m.unlock())...)
}

// stopWork stops the background work. Only its first call returns true.
func (m *Manager) stopWork() bool {
	m.mu.Lock()
	first := !m.closed
	m.closed = true
	stop := m.stop
	for _, v := range m.moves {
		v.cancel()
	}
	m.mu.Unlock()
	if !first {
		return false
	}
	if stop != nil {
		stop()
	}
	m.loops.Wait()
	m.cleaner.Wait()
	for i := range m.stripes { // wait for running creations and deletions; new ones see m.closed
		m.stripes[i].Lock()
		m.stripes[i].Unlock() //lint:ignore SA2001 waiting is all
	}
	m.remover.abandon()
	return true
}

func (m *Manager) closeDir(d *dataDir, brokerEpoch int64) error {
	if d.lock == nil {
		return nil
	}
	if d.metadataOnly {
		m.mu.RLock()
		metadata := m.metadataLog
		m.mu.RUnlock()
		if metadata != nil {
			return metadata.Close()
		}
		return nil
	}
	offline := d.offline()
	held := m.logsIn(d, nil)
	// Get the high watermarks first, because the callback may read the logs.
	for _, h := range held {
		m.refreshWatermark(h)
	}
	errs := []error{m.closeLogs(d, held)}
	m.markLogStarts(held)
	m.mu.RLock()
	metadata, unrecovered := m.metadataLog, !d.loaded && !d.clean
	for _, f := range m.failed {
		unrecovered = unrecovered || f.dir == d
	}
	m.mu.RUnlock()
	if metadata != nil && d == m.metadataDir {
		errs = append(errs, metadata.Close())
	}
	err := errors.Join(errs...)
	if kept := d.closeJournal(); kept != nil && unrecovered {
		m.log.Warn("the journal is kept", "directory", d.path, "error", kept)
	} else {
		err = errors.Join(err, kept)
	}

	logs := func(into []*managedLog) []*managedLog { return append(into, held...) }
	err = errors.Join(err,
		d.write(recoveryPoints, logs),
		d.write(logStarts, logs),
		d.write(highWatermarks, logs),
		d.writeCleaner())
	switch {
	case offline != nil:
		m.log.Error("log directory is offline and not marked clean", "directory", d.path, "error", offline)
		return nil // the failures of its logs were already reported
	case err != nil:
		m.log.Error("log directory is not marked clean: the next start recovers its logs",
			"directory", d.path, "error", err)
		return err
	case unrecovered:
		m.log.Warn("log directory is not marked clean because some logs were not recovered", "directory", d.path)
		return nil
	}
	return writeCleanMark(m.o.FS, d.path, brokerEpoch)
}

// Abort closes everything without writing, as after a second SIGTERM.
func (m *Manager) Abort() {
	if !m.stopWork() {
		return
	}
	for _, h := range m.logsIn(nil, nil) {
		h.log.Abandon()
	}
	m.mu.RLock()
	metadata := m.metadataLog
	m.mu.RUnlock()
	if metadata != nil {
		metadata.Abandon()
	}
	if err := m.unlock(); err != nil {
		m.log.Warn("could not release the directory lock", "error", err)
	}
}

func (m *Manager) unlock() error {
	var errs []error
	for _, d := range m.dirs {
		m.abandonJournal(d)
		errs = append(errs, d.unlock())
	}
	return errors.Join(errs...)
}

// Cordon keeps new logs out of the directories at paths, and returns their ids.
func (m *Manager) Cordon(paths []string) (ids [][16]byte) {
	named := func(dir string) bool {
		return slices.ContainsFunc(paths, func(p string) bool { return path.Clean(p) == dir })
	}
	for _, d := range m.Dirs() {
		if d.Err == nil && named(d.Path) {
			ids = append(ids, d.ID)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cordoned = slices.DeleteFunc(slices.Clone(m.dirs), func(d *dataDir) bool { return !named(d.path) })
	return ids
}

// pickDir chooses the directory for a new log, and counts the log in its creating field. It returns nil if every
// directory outside avoid is offline.
func (m *Manager) pickDir(tp TopicPartition, avoid []*dataDir) *dataDir {
	free := m.freeSpace()
	m.mu.Lock()
	defer m.mu.Unlock()
	closed := slices.Concat(avoid, m.cordoned)
	// A replica that was assigned just before the last directory was cordoned still needs one.
	d := cmp.Or(m.fewestPartitions(slices.Concat(closed, fuller(free, closed))), m.fewestPartitions(closed), m.fewestPartitions(avoid))
	if d != nil {
		d.creating = append(d.creating, tp)
	}
	return d
}

// fewestPartitions returns the online directory outside avoid with the fewest logs, or nil. mu is held, or the Manager
// is not shared yet.
func (m *Manager) fewestPartitions(avoid []*dataDir) *dataDir {
	usable := slices.DeleteFunc(slices.Clone(m.dirs[:len(m.o.Dirs)]), func(d *dataDir) bool {
		return d.offline() != nil || slices.Contains(avoid, d)
	})
	if len(usable) == 0 {
		return nil
	}
	return slices.MinFunc(usable, func(a, b *dataDir) int {
		return cmp.Compare(a.partitions+len(a.creating), b.partitions+len(b.creating))
	})
}

// firstPartition returns the directory of any partition other than the metadata log, or "".
func (m *Manager) firstPartition() string {
	for _, d := range m.dirs {
		for _, f := range d.found.live {
			if f.tp.Topic != logfile.MetadataTopic {
				return path.Join(d.path, f.name)
			}
		}
	}
	return ""
}
