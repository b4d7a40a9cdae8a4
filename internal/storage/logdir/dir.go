package logdir

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A dataDir is one of log.dirs.
type dataDir struct {
	fs   vfs.FS
	log  *slog.Logger
	path string
	lock io.Closer // nil until it is taken; owned by the start, then by the prober

	found         dirContents // at the start
	disk          diskWatch
	calls         *vfs.Disk // how the calls below path fare
	growth        growth
	recoverySlots chan struct{} // see storage.LogOptions
	// journal is nil while the directory was never online, and in one that holds only the metadata log.
	journal atomic.Pointer[journal.Journal]

	// knownID is meta.DirectoryID for those who must not wait for the disk, as the holder of mu may.
	knownID atomic.Pointer[kmeta.UUID]

	// failure is why the directory is offline, or nil. onFailure is called when it is set.
	failure   atomic.Pointer[error]
	onFailure func()
	// metadataOnly means that the directory is not in log.dirs, and holds only the metadata log.
	metadataOnly bool
	// partitions counts the logs here, open or failed, to place new ones; guarded by Manager.mu.
	partitions int
	// creating has the logs being created here that partitions does not count yet, so that concurrent creations spread over the
	// directories. Guarded by Manager.mu.
	creating  []TopicPartition
	nameSyncs segments.SyncGroup
	// truncations lets concurrent truncations share a rewrite of the checkpoints.
	truncations segments.SyncGroup
	// loaded means that LoadLogs has gone through the whole directory. Guarded by Manager.mu.
	loaded bool

	// mu guards the fields below. It is held while a checkpoint is written, so that an older one never overwrites a
	// newer one. Manager.mu may be taken under it.
	mu   lock.Mutex
	meta Meta
	// clean is whether the directory had a clean shutdown file, and brokerEpoch the epoch in that file.
	clean       bool
	brokerEpoch int64
	checkpoints [checkpointKinds]checkpointState
	cleaner     checkpointState
	scratch     []*managedLog // reused by each call of write
}

// A checkpointKind is one of the checkpoints that the Manager derives from the logs. The cleaner's checkpoint is not
// among them: the cleaner sets its entries, and the Manager drops those of deleted partitions.
type checkpointKind int

const (
	recoveryPoints checkpointKind = iota
	logStarts
	highWatermarks
	checkpointKinds
)

var checkpointFiles = [checkpointKinds]string{
	checkpoint.RecoveryPointFile, checkpoint.LogStartFile, checkpoint.HighWatermarkFile,
}

// checkpointValues return a log's entry for each checkpoint, or false if it has none. They run under dataDir.mu, and
// so must not call Owner.HighWatermark.
var checkpointValues = [checkpointKinds]func(*managedLog) (Offset, bool){
	recoveryPoints: recoveryPoint, logStarts: logStart, highWatermarks: watermark,
}

// A checkpointState is a checkpoint file of a data directory.
type checkpointState struct {
	// entries are those of the logs that are not open, because they have failed or are not loaded yet. Every write
	// repeats them, or a later start would take such a log for a new one. The cleaner's checkpoint keeps all of its
	// entries here.
	entries map[TopicPartition]Offset
	// changed means that entries were added or dropped since the file was written.
	changed bool
	// missing means that the file does not exist yet. Kafka's tools and operators expect it to.
	missing bool
}

// dirContents is what a log directory held at the start.
type dirContents struct {
	live    []foundDir
	futures []foundDir
	deleted []string // names of -delete directories
}

type foundDir struct {
	name string
	tp   TopicPartition
}

// ownLeftovers are the temporary files that a crash can leave in a data directory.
var ownLeftovers = []string{
	checkpoint.RecoveryPointFile, checkpoint.LogStartFile, checkpoint.HighWatermarkFile, checkpoint.CleanerFile,
	metaFile, bootstrapFile, cleanMarkFile, probeFile, retestFile, scrubPositionFile,
}

// openDir locks and reads a directory without changing it. An error of the operating system takes the directory
// offline. Invalid content, or a lock held by another process, is returned as an error.
func openDir(fsys vfs.FS, log *slog.Logger, name string, locks *DirLocks) (*dataDir, error) {
	d := &dataDir{fs: fsys, log: log, path: name, brokerEpoch: -1}
	for i := range d.checkpoints {
		d.checkpoints[i].entries = map[TopicPartition]Offset{}
	}
	d.cleaner.entries = map[TopicPartition]Offset{}
	if _, err := fsys.Stat(name); err != nil {
		d.fail(err)
		return d, nil
	}
	var err error
	if d.lock, err = locks.take(fsys, name); err != nil {
		var taken *DirError
		if errors.As(err, &taken) {
			return nil, err
		}
		d.fail(err)
		return d, nil
	}
	if err := d.read(); err != nil {
		var content *DirError
		if errors.As(err, &content) {
			return nil, errors.Join(err, d.unlock())
		}
		d.fail(err)
	}
	return d, nil
}

func (d *dataDir) unlock() error {
	if d.lock == nil {
		return nil
	}
	lock := d.lock
	d.lock = nil
	return lock.Close()
}

func (d *dataDir) read() error {
	meta, formatted, err := Formatted(d.fs, d.path)
	if err != nil {
		return err
	}
	if !formatted {
		return dirErrorf(d.path, "no `%s` found in %s (%s)", metaFile, d.path, formatHint)
	}
	d.setMeta(meta)
	if d.brokerEpoch, d.clean, err = readCleanMark(d.fs, d.path); err != nil {
		return err
	}
	for kind, name := range checkpointFiles {
		c := &d.checkpoints[kind]
		if c.entries, c.missing, err = d.readCheckpoint(name); err != nil {
			return err
		}
	}
	if d.cleaner.entries, _, err = d.readCheckpoint(checkpoint.CleanerFile); err != nil {
		return err
	}
	if err := d.list(); err != nil {
		return err
	}
	return d.checkOwner()
}

// readCheckpoint treats a malformed file as empty. Each log is then recovered from its beginning, and starts at its
// first segment.
func (d *dataDir) readCheckpoint(name string) (_ map[TopicPartition]Offset, missing bool, _ error) {
	offsets, err := checkpoint.ReadOffsets(d.fs, path.Join(d.path, name))
	var malformed *checkpoint.Error
	switch {
	case err == nil:
		return offsets, false, nil
	case errors.Is(err, fs.ErrNotExist):
		missing = true
	case errors.As(err, &malformed):
		d.log.Warn("checkpoint file is malformed: all its values are taken as zero",
			"file", malformed.File, "line", malformed.Line, "error", malformed.Err)
	default:
		return nil, false, err
	}
	return map[TopicPartition]Offset{}, missing, nil
}

// list fills d.found. It logs foreign directories and leaves them alone.
func (d *dataDir) list() error {
	entries, err := d.fs.ReadDir(d.path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		tp, kind, ok := logfile.ParseDirName(name)
		brokenLink := ok && e.Type()&fs.ModeSymlink != 0 // its log fails to open, and so is not replaced by an empty one
		if (!e.IsDir() && !brokenLink) || name == logfile.RemoteIndexCacheDir {
			continue
		}
		switch {
		case !ok:
			d.log.Warn("ignoring a foreign directory in a log directory", "directory", path.Join(d.path, name),
				"expected", "topic-partition or topic-partition.uniqueId-delete (if marked for deletion)")
		case kind == logfile.DirDeleted:
			d.found.deleted = append(d.found.deleted, name)
		case kind == logfile.DirFuture:
			d.found.futures = append(d.found.futures, foundDir{name, tp})
		case kind == logfile.DirStray:
			d.log.Info("stray partition: it was not in the metadata at an earlier start; "+
				"it is kept while it may be the only copy: see quire erase strays", "directory", path.Join(d.path, name))
		default:
			d.found.live = append(d.found.live, foundDir{name, tp})
		}
	}
	return nil
}

// syncNames makes the names of the partition directories durable. Concurrent callers share an fsync.
func (d *dataDir) syncNames() error {
	return d.nameSyncs.Do(true, func(bool) error { return d.fs.SyncDir(d.path) })
}

// markInUse removes temporary files and the clean shutdown file. After that, a crash leaves the directory unclean.
func (d *dataDir) markInUse() error {
	for _, name := range ownLeftovers {
		if err := d.fs.Remove(path.Join(d.path, name+".tmp")); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return removeCleanMark(d.fs, d.path)
}

func (d *dataDir) offline() error {
	if err := d.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// fail takes the directory offline, until the prober brings it online.
func (d *dataDir) fail(err error) {
	if d.failure.CompareAndSwap(nil, &err) {
		guard.DirOffline.Error(d.log, "log directory is offline; its partitions are unavailable until it recovers",
			"directory", d.path, "error", err)
		if d.onFailure != nil {
			d.onFailure()
		}
	}
}

// id returns the directory.id, or zero if it is not known yet.
func (d *dataDir) id() kmeta.UUID {
	if id := d.knownID.Load(); id != nil {
		return *id
	}
	return kmeta.UUID{}
}

// setMeta needs mu, unless the directory is not in use yet.
func (d *dataDir) setMeta(meta Meta) {
	d.meta = meta
	d.knownID.Store(&meta.DirectoryID)
}

// isDirFault reports whether err is a failure of the disk or the mount. Other errors, such as a full disk, can pass or
// concern one partition.
func isDirFault(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.ENODEV) ||
		errors.Is(err, syscall.ESTALE) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, errOtherVolume)
}

// adopt makes an opened log the source of its checkpoint entries. enter adds it to the Manager's logs under the same
// lock, or a checkpoint written in between would leave the partition out.
func (d *dataDir) adopt(h *managedLog, enter func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for kind := range checkpointKinds {
		c := &d.checkpoints[kind]
		// The file's entry stays true until the log's own value differs from it.
		if offset, ok := c.entries[h.tp]; ok {
			h.saved[kind] = savedOffset{offset, true}
			if delete(c.entries, h.tp); len(c.entries) == 0 {
				c.entries = map[TopicPartition]Offset{} // a map keeps its largest size
			}
		}
	}
	cleanedTo := d.cleaner.entries[h.tp]
	if limit := h.log.LimitCleanedTo(cleanedTo); limit < cleanedTo {
		d.cleaner.entries[h.tp], d.cleaner.changed = limit, true
	}
	enter()
}

// forget drops a partition's checkpoint entries. The files keep them until their next write.
func (d *dataDir) forget(tp TopicPartition) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for kind := range checkpointKinds {
		delete(d.checkpoints[kind].entries, tp)
		d.checkpoints[kind].changed = true
	}
	if _, ok := d.cleaner.entries[tp]; ok {
		delete(d.cleaner.entries, tp)
		d.cleaner.changed = true
	}
}

// retainOnly drops the entries of partitions whose directories are gone. A failed partition keeps all of its entries,
// and an open one its cleaner entry.
func (d *dataDir) retainOnly(failed, open func(TopicPartition) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	drop := func(c *checkpointState, has func(TopicPartition) bool) {
		before := len(c.entries)
		maps.DeleteFunc(c.entries, func(tp TopicPartition, _ Offset) bool { return !has(tp) })
		c.changed = c.changed || len(c.entries) != before
	}
	for kind := range checkpointKinds {
		drop(&d.checkpoints[kind], failed)
	}
	drop(&d.cleaner, func(tp TopicPartition) bool { return failed(tp) || open(tp) })
}

// write writes a checkpoint if its content has changed. logs appends the directory's open logs. It runs under d.mu, so
// that the entry of a deleted log cannot come back.
func (d *dataDir) write(kind checkpointKind, logs func([]*managedLog) []*managedLog) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.scratch = logs(d.scratch[:0])
	defer func() { clear(d.scratch) }()
	c := &d.checkpoints[kind]
	changed := c.changed || c.missing
	for _, h := range d.scratch {
		offset, ok := checkpointValues[kind](h)
		h.next = savedOffset{offset, ok}
		changed = changed || h.next != h.saved[kind]
	}
	if !changed {
		return nil
	}
	open, others := make([]checkpoint.Entry, 0, len(d.scratch)), maps.Clone(c.entries)
	for _, h := range d.scratch {
		if h.next.ok {
			open = append(open, checkpoint.Entry{TopicPartition: h.tp, Offset: h.next.offset})
			delete(others, h.tp)
		}
	}
	if err := d.writeFile(checkpointFiles[kind], append(open, checkpoint.Entries(others)...)); err != nil {
		return err
	}
	for _, h := range d.scratch {
		h.saved[kind] = h.next
	}
	c.changed, c.missing = false, false
	return nil
}

// writeCleaner writes the cleaner's checkpoint if it has changed.
func (d *dataDir) writeCleaner() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.cleaner.changed {
		return nil
	}
	if err := d.writeFile(checkpoint.CleanerFile, checkpoint.Entries(d.cleaner.entries)); err != nil {
		return err
	}
	d.cleaner.changed = false
	return nil
}

// writeFile writes a checkpoint; d.mu is held.
func (d *dataDir) writeFile(name string, entries []checkpoint.Entry) error {
	if err := d.checkMountedAs(d.meta.DirectoryID); err != nil {
		d.fail(err)
		return err
	}
	err := vfs.WriteFile(d.fs, path.Join(d.path, name), checkpoint.AppendEntries(nil, entries))
	if err != nil && !vfs.Exhausted(err) {
		d.fail(err)
	}
	return err
}

// pendingChange reports whether a checkpoint file may have stale entries, which a recreated log must not inherit.
func (d *dataDir) pendingChange() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cleaner.changed || slices.ContainsFunc(d.checkpoints[:], func(c checkpointState) bool { return c.changed })
}

// forgetIfListed is forget for a partition without an open log. It changes nothing if no checkpoint lists the
// partition.
func (d *dataDir) forgetIfListed(tp TopicPartition) {
	lists := func(c checkpointState) bool {
		_, ok := c.entries[tp]
		return ok
	}
	d.mu.Lock()
	listed := lists(d.cleaner) || slices.ContainsFunc(d.checkpoints[:], lists)
	d.mu.Unlock()
	if listed {
		d.forget(tp)
	}
}

// savedBeyond reports whether a checkpoint file may hold an offset of the log beyond end.
func (d *dataDir) savedBeyond(h *managedLog, end Offset) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cleaner.changed ||
		slices.ContainsFunc(h.saved[:], func(s savedOffset) bool { return s.ok && s.offset > end })
}
