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

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// ManagerOptions say where logs live and how they are kept. Times are milliseconds; an interval that is zero, negative or beyond 292 years
// is never.
type ManagerOptions struct {
	FS   vfs.FS
	Dirs []string // log.dirs
	// MetadataDir is the one that holds __cluster_metadata-0; default Dirs[0].
	MetadataDir string
	// LostDirs is log.dirs.lost: the ids of directories whose partitions may be recreated empty.
	LostDirs []string
	// MetadataRequired: partitions without a metadata log are refused, since nothing tells what they are.
	MetadataRequired bool
	// RemotePartitions: other nodes may depend on the metadata log, so damage to it is refused even without partitions here.
	RemotePartitions bool
	// Locks, if not nil, are what LockDirs took; those of the directories belong to the Manager once it is open.
	Locks     *DirLocks
	NodeID    int32
	ClusterID string // compared with what the directories say; "": whatever they agree on

	RecoveryThreads           int   // num.recovery.threads.per.data.dir
	FlushCheckpointMs         int64 // log.flush.offset.checkpoint.interval.ms
	LogStartCheckpointMs      int64 // log.flush.start.offset.checkpoint.interval.ms
	HighWatermarkCheckpointMs int64 // replica.high.watermark.checkpoint.interval.ms
	RetentionCheckMs          int64 // log.retention.check.interval.ms
	InitialTaskDelayMs        int64 // log.initial.task.delay.ms
	ProducerExpirationCheckMs int64 // producer.id.expiration.check.interval.ms
	// SegmentDeleteDelayMs is log.segment.delete.delay.ms, of directories of deleted partitions, until SetDeleteDelay.
	SegmentDeleteDelayMs int64
	// Cleaner is how compaction works until SetCleaner; the zero one cleans nothing.
	Cleaner cleaner.Settings
	Disk    DiskOptions // when a directory counts as full
	// DiskPercent is retention.disk.percent until SetDiskPercent; 0: no limit.
	DiskPercent float64
	// ConfigFor gives the settings of a topic; it is asked when a log is opened. nil: the defaults.
	ConfigFor func(topic string) storage.Config
	Events    func(storage.Event) // may be nil; must not block
	// BackOnline is called after logs or directories that had failed are in use again, so that who serves partitions asks for their logs
	// again. May be nil. The Manager holds no lock while it runs, and waits for it when it closes.
	BackOnline func()
	// HighWatermark tells a partition's, for retention and the checkpoint; nil, false: unknown, and what the last stop knew counts.
	// The Manager holds no lock while it runs.
	HighWatermark func(TopicPartition) (Offset, bool)
	Log           *slog.Logger // nil: discard
}

// A Manager owns the data directories: their locks, meta.properties, checkpoints, clean marks, and all logs; the metadata log is not among
// those that its methods list.
//
// Locks are taken in this order: a stripe, a directory's mu, mu; no disk and no callback under mu.
type Manager struct {
	o             ManagerOptions
	log           *slog.Logger
	dirs          []*dataDir // those of o.Dirs and, last, a metadata directory that is not among them
	metadataDir   *dataDir
	meta          Meta
	previousEpoch int64
	known         knownDirs
	flushSlots    chan struct{} // shared by all logs

	// stripes make the creation and the deletion of one partition follow each other.
	stripes [64]lock.Mutex
	seed    maphash.Seed

	mu       lock.RWMutex // guards the fields below
	logs     map[TopicPartition]*heldLog
	cordoned []*dataDir
	failed   map[TopicPartition]failedLog // those that could not be opened
	// restored are the high watermarks of the last stop.
	restored    map[TopicPartition]Offset
	metadataLog *storage.Log
	moves       map[TopicPartition]*move
	keep        func(TopicPartition, storage.TopicID) bool // of LoadLogs
	started     bool
	ended       bool

	cleaner     *cleaner.Cleaner
	diskPercent atomic.Uint64 // the bits of a float64
	deleteDelay atomic.Int64  // ms
	remover     removals
	prober      *prober
	stop        context.CancelFunc // of the background loops
	loops       sync.WaitGroup
}

// timedFlushesMax bounds the flush.ms fsyncs that run at once. Each blocks a thread.
const timedFlushesMax = 64

// A heldLog is an open log and what the Manager remembers of it.
type heldLog struct {
	short bool // it was opened with less than its stored high watermark

	tp  TopicPartition
	log *storage.Log
	dir *dataDir

	// saved is what each checkpoint file has of it, and next what is being written. Guarded by dir.mu.
	saved [checkpointKinds]savedOffset
	next  savedOffset

	// watermark is the high watermark as last heard, of the last stop to begin with; -1: unknown.
	watermark atomic.Int64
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

// A DirsOfflineError refuses to make a log that may exist on a directory that cannot be read: a second, empty one would take its place.
type DirsOfflineError struct {
	Partition TopicPartition
	Dirs      []string
}

func (e *DirsOfflineError) Error() string {
	return fmt.Sprintf("%s: cannot create the log because log directories %v are offline and may hold it", e.Partition, e.Dirs)
}

// OpenManager locks the directories, unless they are locked, and reads them (formatting none: see Format), deletes leftovers, and removes the clean marks, but opens no log yet.
// Errors say which directory and what to do. A directory that cannot be read is offline, and no error as long as another can and the
// metadata directory is not it.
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
	o.FS = segments.Sparing(o.FS)
	m := &Manager{
		o:          o,
		log:        o.Log,
		seed:       maphash.MakeSeed(),
		logs:       map[TopicPartition]*heldLog{},
		failed:     map[TopicPartition]failedLog{},
		restored:   map[TopicPartition]Offset{},
		prober:     newProber(),
		moves:      map[TopicPartition]*move{},
		flushSlots: make(chan struct{}, timedFlushesMax),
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
	if err := m.beginDirs(); err != nil {
		return nil, err
	}
	if err := m.loadKnownDirs(); err != nil {
		return nil, err
	}
	if err := m.recoverMoves(); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Manager) openDirs() error {
	paths := slices.Clone(m.o.Dirs)
	if !slices.Contains(paths, m.o.MetadataDir) {
		paths = append(paths, m.o.MetadataDir)
	}
	for i, p := range paths {
		if slices.Contains(paths[:i], p) {
			return &DirError{p, errors.New("is listed twice in log.dirs")}
		}
		d, err := openDir(m.o.FS, m.log, p, m.o.Locks)
		if err != nil {
			return err
		}
		d.failed = m.prober.notify
		if i >= len(m.o.Dirs) {
			d.metadataOnly = true
			d.found.live = slices.DeleteFunc(d.found.live, func(f foundDir) bool { return f.tp.Topic != logfile.MetadataTopic })
			d.found.deleted = nil
		}
		m.dirs = append(m.dirs, d)
		if p == m.o.MetadataDir {
			m.metadataDir = d
		}
	}
	return nil
}

// checkDirs looks for what must not be, before anything is changed.
func (m *Manager) checkDirs() (err error) {
	if err := m.metadataDir.offline(); err != nil {
		return &DirError{m.metadataDir.path, fmt.Errorf("the metadata directory cannot be used: %w", err)}
	}
	if m.fewestPartitions(nil) == nil {
		return &DirError{m.dirs[0].path, fmt.Errorf("no directory of log.dirs can be used: %w", m.dirs[0].offline())}
	}
	if m.meta, err = checkMetas(m.dirs, m.o.NodeID, m.o.ClusterID); err != nil {
		return err
	}
	holders := make(map[TopicPartition]*dataDir)
	for _, d := range m.dirs {
		for _, f := range d.found.live {
			if f.tp.Topic == logfile.MetadataTopic {
				if d != m.metadataDir || f.tp != logfile.MetadataPartition {
					return &DirError{d.path, fmt.Errorf("found %s, which belongs only in the metadata directory %s: set metadata.log.dir to where the metadata log is, or move the other away", f.name, m.metadataDir.path)}
				}
				continue
			}
			if other := holders[f.tp]; other != nil {
				return &DirError{d.path, fmt.Errorf("found %s, and in %s too: move one of them away", f.name, other.path)}
			}
			holders[f.tp] = d
		}
		d.found.live = slices.DeleteFunc(d.found.live, func(f foundDir) bool { return f.tp == logfile.MetadataPartition })
	}
	check := storage.MetadataCheck{
		FS: m.o.FS, Dir: path.Join(m.metadataDir.path, logfile.MetadataPartition.String()),
		Clean: m.metadataDir.clean, Required: m.o.MetadataRequired, SomePartition: m.firstPartition(), RemotePartitions: m.o.RemotePartitions,
	}
	if err := check.Run(); err != nil {
		if m.metadataDir.leftByZooKeeper() {
			return &DirError{m.metadataDir.path, errors.New("meta.properties has version=0 and there is no metadata log, so this broker used ZooKeeper: migrate to KRaft with Kafka 3.9 first")}
		}
		return &DirError{check.Dir, err}
	}
	return nil
}

func (m *Manager) beginDirs() error {
	m.previousEpoch = -1
	first := true
	for _, d := range m.dirs {
		if d.offline() != nil {
			continue
		}
		d.freeForStart(m.o.Disk)
		err := d.begin()
		if err == nil && d.meta.DirectoryID == (storage.TopicID{}) {
			meta := Meta{ClusterID: m.meta.ClusterID, NodeID: m.meta.NodeID, DirectoryID: storage.RandomID()}
			if err = writeMeta(m.o.FS, d.path, meta); err == nil {
				d.meta = meta
			}
		}
		if err != nil {
			if d == m.metadataDir {
				return &DirError{d.path, fmt.Errorf("the metadata directory cannot be used: %w", err)}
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
		for tp, offset := range d.checkpoints[highWatermarks].kept {
			m.restored[tp] = offset
		}
	}
	m.meta.DirectoryID = m.metadataDir.meta.DirectoryID
	return nil
}

// SetDeleteDelay changes for how many ms the directories of partitions that are deleted from now on stay.
func (m *Manager) SetDeleteDelay(ms int64) { m.deleteDelay.Store(ms) }

// DynamicSettings tells what SetCleaner, SetDiskPercent and SetDeleteDelay said last.
func (m *Manager) DynamicSettings() (c cleaner.Settings, diskPercent float64, deleteDelayMs int64) {
	return m.cleaner.Settings(), math.Float64frombits(m.diskPercent.Load()), m.deleteDelay.Load()
}

func (m *Manager) stripe(tp TopicPartition) *lock.Mutex {
	h := maphash.Comparable(m.seed, tp)
	return &m.stripes[h%uint64(len(m.stripes))]
}

// Log returns an open log, or nil.
func (m *Manager) Log(tp TopicPartition) *storage.Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if h := m.logs[tp]; h != nil {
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

// heldIn appends the open logs of a directory, nil: of all.
func (m *Manager) heldIn(d *dataDir, held []*heldLog) []*heldLog {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, h := range m.logs {
		if d == nil || h.dir == d {
			held = append(held, h)
		}
	}
	return held
}

// ReachesHighWatermark reports whether the partition has an open log that reached its stored high watermark when it was opened.
func (m *Manager) ReachesHighWatermark(tp TopicPartition) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.logs[tp] != nil && !m.logs[tp].short
}

// HasPartitions reports whether the directories held any partition at the start. Call it before LoadLogs.
func (m *Manager) HasPartitions() bool { return m.firstPartition() != "" }

// CheckpointedHighWatermark returns the high watermark that was stored when the partition's log was opened, clamped to the
// log's start and end offsets. Without a stored one it is the log start offset.
func (m *Manager) CheckpointedHighWatermark(tp TopicPartition) Offset {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if h := m.logs[tp]; h != nil {
		return min(max(m.restored[tp], h.log.LocalStartOffset()), h.log.EndOffset())
	}
	return m.restored[tp]
}

// refreshWatermark asks for a log's high watermark, and keeps it.
func (m *Manager) refreshWatermark(h *heldLog) {
	if m.o.HighWatermark != nil {
		if hw, ok := m.o.HighWatermark(h.tp); ok {
			h.watermark.Store(int64(hw))
		}
	}
}

// MetadataLog opens __cluster_metadata-0 in the metadata directory; Close of the manager closes it. Asked again, it returns the same.
func (m *Manager) MetadataLog(c storage.Config) (*storage.Log, error) {
	stripe := m.stripe(logfile.MetadataPartition)
	stripe.Lock()
	defer stripe.Unlock()
	m.mu.RLock()
	l, ended := m.metadataLog, m.ended
	m.mu.RUnlock()
	if l != nil || ended {
		if ended {
			return nil, errEnded
		}
		return l, nil
	}
	l, err := storage.OpenLog(storage.LogOptions{
		FS:        m.o.FS,
		Dir:       path.Join(m.metadataDir.path, logfile.MetadataPartition.String()),
		Partition: logfile.MetadataPartition,
		TopicID:   storage.TopicID(kmeta.MetadataTopicID),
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

// errEnded answers those who come after Close or Abort.
var errEnded = errors.New("the log manager is closed")

// Meta is what meta.properties says; its DirectoryID is the metadata directory's.
func (m *Manager) Meta() Meta { return m.meta }

// PreviousBrokerEpoch is the broker epoch in the clean marks of the last stop, -1 if it was not clean.
func (m *Manager) PreviousBrokerEpoch() int64 { return m.previousEpoch }

// A DirInfo describes a data directory.
type DirInfo struct {
	Path   string
	ID     storage.TopicID // directory.id
	Usage  vfs.Usage
	Err    error // why it is offline; nil: it is not
	Logs   []*storage.Log
	Failed map[TopicPartition]error // partitions whose log could not be opened, and why
}

// Dirs describes the data directories, in the order of log.dirs.
func (m *Manager) Dirs() []DirInfo {
	infos := make([]DirInfo, 0, len(m.o.Dirs))
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		info := DirInfo{Path: d.path, ID: d.id(), Err: d.offline(), Failed: map[TopicPartition]error{}}
		if info.Err == nil {
			if usage, err := m.o.FS.Usage(d.path); err != nil {
				m.log.Warn("size of a log directory's volume is unknown", "directory", d.path, "error", err)
			} else {
				info.Usage = usage
			}
		}
		for _, h := range m.heldIn(d, nil) {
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

// Close stops the background work, closes every log, writes the checkpoints and, where all closed without error, the clean mark with brokerEpoch.
// The locks go last. Of several calls of Close and Abort only the first does anything.
func (m *Manager) Close(brokerEpoch int64) error {
	if !m.end() {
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

// end stops the background work. It is true once.
func (m *Manager) end() bool {
	m.mu.Lock()
	first := !m.ended
	m.ended = true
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
	for i := range m.stripes { // whoever makes or deletes a log is done after this, and nobody begins any more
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
	held := m.heldIn(d, nil)
	// The watermarks are asked for before the logs close: whoever knows them may look there.
	for _, h := range held {
		m.refreshWatermark(h)
	}
	var group errgroup.Group // not WithContext: one that fails must not keep the others from closing
	group.SetLimit(max(1, m.o.RecoveryThreads))
	errs := make([]error, len(held)+1)
	for i, h := range held {
		group.Go(func() error {
			if err := h.log.Close(); err != nil {
				errs[i] = fmt.Errorf("%s: close: %w", h.tp, err)
			}
			return nil
		})
	}
	_ = group.Wait()
	m.mu.RLock()
	metadata, unrecovered := m.metadataLog, !d.loaded && !d.clean
	for _, f := range m.failed {
		unrecovered = unrecovered || f.dir == d
	}
	m.mu.RUnlock()
	if metadata != nil && d == m.metadataDir {
		errs[len(held)] = metadata.Close()
	}
	err := errors.Join(errs...)

	logs := func(into []*heldLog) []*heldLog { return append(into, held...) }
	err = errors.Join(err,
		d.write(recoveryPoints, logs, recoveryPoint),
		d.write(logStarts, logs, logStart),
		d.write(highWatermarks, logs, watermark),
		d.writeCleaner())
	switch {
	case offline != nil:
		m.log.Error("log directory is offline and not marked clean", "directory", d.path, "error", offline)
		return nil // that its logs failed was said when they did
	case err != nil:
		m.log.Error("log directory is not marked clean: the next start recovers its logs", "directory", d.path, "error", err)
		return err
	case unrecovered:
		m.log.Warn("log directory is not marked clean because some logs were not recovered", "directory", d.path)
		return nil
	}
	return writeCleanMark(m.o.FS, d.path, brokerEpoch)
}

// Abort ends everything as it is, writing nothing: what a second SIGTERM wants.
func (m *Manager) Abort() {
	if !m.end() {
		return
	}
	for _, h := range m.heldIn(nil, nil) {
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

// claim is the directory to put a log in, nil if all but those of avoid are offline. The log counts among its claims until it is made.
func (m *Manager) claim(avoid []*dataDir) *dataDir {
	m.mu.Lock()
	defer m.mu.Unlock()
	// A replica that was assigned just before the last directory was cordoned still needs one.
	d := cmp.Or(m.fewestPartitions(slices.Concat(avoid, m.cordoned)), m.fewestPartitions(avoid))
	if d != nil {
		d.claims++
	}
	return d
}

// fewestPartitions is the directory with the fewest logs that can be used and is none of avoid, nil if there is none. mu is held, or nobody
// else has the Manager yet.
func (m *Manager) fewestPartitions(avoid []*dataDir) *dataDir {
	usable := slices.DeleteFunc(slices.Clone(m.dirs[:len(m.o.Dirs)]), func(d *dataDir) bool {
		return d.offline() != nil || slices.Contains(avoid, d)
	})
	if len(usable) == 0 {
		return nil
	}
	return slices.MinFunc(usable, func(a, b *dataDir) int { return cmp.Compare(a.partitions+a.claims, b.partitions+b.claims) })
}

// firstPartition is the directory of some partition that is not the metadata's; "" if there is none.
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
