package logdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A keepFunc reports whether the metadata assigns a partition with this topic id to the node. See LoadLogs.
type keepFunc = func(tp TopicPartition, id kmeta.UUID) bool

// LoadLogs opens and recovers the logs of all partitions, several at a time. keep gets each partition with the topic id
// from its partition.metadata, or zero. If it returns false, the directory is renamed to -stray. A nil keep keeps all.
//
// keep is asked again when a directory that failed is brought online, and may answer otherwise then.
//
// A log that cannot be opened keeps its files, and is reported by Dirs and CreateLog. The other logs are still loaded.
// An error means that ctx ended; Close then closes the logs that are open.
func (m *Manager) LoadLogs(ctx context.Context, owner Owner, keep keepFunc) error {
	m.SetOwner(owner)
	m.mu.Lock()
	m.keep = keep
	m.mu.Unlock()
	var dirs errgroup.Group
	for _, d := range m.dirs {
		if d.offline() == nil && !d.metadataOnly {
			dirs.Go(func() error { return m.loadDir(ctx, d, keep) })
		}
	}
	defer func() { m.mayDefer = nil }()
	return dirs.Wait()
}

func (m *Manager) loadDir(ctx context.Context, d *dataDir, keep keepFunc) error {
	begun := time.Now()
	m.log.Info("loading logs", "directory", d.path, "logs", len(d.found.live), "clean", d.clean)
	group, ctx := errgroup.WithContext(ctx)
	now := m.deferLogs(d)
	atOnce, endSharing := m.loadConcurrency(d, len(now))
	group.SetLimit(atOnce)
	for _, f := range now {
		group.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			m.load(d, f, keep)
			return nil
		})
	}
	err := group.Wait()
	endSharing()
	if err != nil {
		return err
	}
	if err := d.checkMounted(); err != nil { // the volume vanished meanwhile; the prober loads it again
		d.fail(err)
		return nil
	}
	m.dropStaleEntries(d)
	m.journalRecovered(d)
	m.log.Info("loaded logs", "directory", d.path, "logs", len(now), "deferred", len(d.found.live)-len(now), "took", time.Since(begun))
	return nil
}

// dropStaleEntries drops the checkpoint entries of partitions that a fully loaded directory does not have.
func (lt *logTable) dropStaleEntries(d *dataDir) {
	d.retainOnly(func(tp TopicPartition) bool {
		if lt.deferredIn(tp) == d {
			return true
		}
		_, failed, _ := lt.lookup(tp)
		return failed.dir == d
	}, func(tp TopicPartition) bool {
		h := lt.managed(tp)
		return h != nil && h.dir == d
	})
	lt.mu.Lock()
	defer lt.mu.Unlock()
	d.loaded = true
}

// currentKeep returns the argument of LoadLogs.
func (lt *logTable) currentKeep() keepFunc {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	return lt.keep
}

// load opens one log. An error is recorded in m.failed.
func (m *Manager) load(d *dataDir, f foundDir, keep keepFunc) {
	stripe := m.stripe(f.tp)
	stripe.Lock()
	defer stripe.Unlock()
	if _, _, closed := m.lookup(f.tp); !closed {
		m.loadAs(d, f, keep, d.clean, false)
	}
}

// loadAs is load with the stripe held. See open for afterFailure.
func (m *Manager) loadAs(d *dataDir, f foundDir, keep keepFunc, clean, afterFailure bool) {
	dir := path.Join(d.path, f.name)
	id, err := m.topicIDIn(d, dir)
	switch {
	case errors.Is(err, storage.ErrPartitionMetadata):
		if err = m.replaceUnidentified(d, f, err); err == nil {
			return
		}
	case err != nil:
	case keep != nil && !keep(f.tp, id):
		err = m.makeStray(d, f, id)
		if err == nil {
			return
		}
	default:
		err = m.open(d, f.tp, id, true, clean, afterFailure)
		if misplaced, ok := errors.AsType[*storage.MisplacedError](err); ok {
			err = m.renameToStray(d, f, misplaced.Holds, misplaced.Error())
		}
	}
	if err != nil {
		m.log.Error("log cannot be opened: its partition is offline, and its files are unchanged",
			"partition", f.tp.String(), "directory", dir, "error", err)
		m.event(f.tp, storage.EventLogFailed, "%s", err)
		m.mu.Lock()
		m.failed[f.tp] = failedLog{d, f.name, err, afterFailure}
		d.partitions++
		m.mu.Unlock()
	}
}

// topicIDIn returns the topic id in a partition's directory, or zero without a partition.metadata. The file counts as
// missing only if the log directory is still mounted.
func (ds *dirSet) topicIDIn(d *dataDir, dir string) (kmeta.UUID, error) {
	name := path.Join(dir, logfile.PartitionMetadata)
	id, err := storage.ReadPartitionMetadata(ds.o.FS, name)
	if !errors.Is(err, fs.ErrNotExist) {
		return id, err
	}
	if err := d.checkMounted(); err != nil {
		return kmeta.UUID{}, err
	}
	if id, err = storage.ReadPartitionMetadata(ds.o.FS, name); !errors.Is(err, fs.ErrNotExist) {
		return id, err
	}
	_, err = ds.o.FS.Stat(dir)
	return kmeta.UUID{}, err
}

// open opens the log of tp in d with its checkpoint entries. afterFailure means that an fsync of its files may have
// failed since they were last opened. The caller holds tp's stripe.
func (m *Manager) open(d *dataDir, tp TopicPartition, id kmeta.UUID, idRead, clean, afterFailure bool) error {
	o := m.logOptions(d, tp)
	o.TopicID, o.TopicIDRead, o.Clean, o.AfterFailure = id, idRead, clean, afterFailure
	if expected := m.owner.Load().Expected; expected != nil {
		o.Expected = expected(tp, id)
	}
	l, err := storage.OpenLog(o)
	if err != nil {
		return err
	}
	m.reportIfShorter(d, l, clean, o.RecoveryPoint)
	h := &managedLog{tp: tp, log: l, dir: d}
	h.watermark.Store(-1)
	m.mu.Lock()
	h.loss = m.shortfallOf(l)
	if hw, ok := m.storedWatermarks[tp]; ok {
		m.storedWatermarks[tp] = min(max(hw, l.LocalStartOffset()), l.EndOffset())
		h.watermark.Store(int64(m.storedWatermarks[tp]))
	}
	m.mu.Unlock()
	d.adopt(h, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.logs[tp] = h
		d.partitions++
		d.endCreation(tp)
	})
	return nil
}

// logOptions returns the options of tp's log in d, for an unclean start and an unknown topic id.
func (m *Manager) logOptions(d *dataDir, tp TopicPartition) storage.LogOptions {
	d.mu.Lock()
	recovery, start := d.checkpoints[recoveryPoints].entries[tp], d.checkpoints[logStarts].entries[tp]
	d.mu.Unlock()
	owner := m.owner.Load()
	return storage.LogOptions{
		FS:            m.o.FS,
		Dir:           path.Join(d.path, tp.String()),
		Partition:     tp,
		Config:        owner.ConfigFor(tp.Topic),
		RecoveryPoint: recovery,
		LogStart:      start,
		Limits:        owner.Limits,
		SyncParent:    d.syncNames,
		Journal:       d.journal.Load(),
		DiskFull:      &d.disk.full,
		DiskFilling:   &d.disk.low,
		Events:        m.o.Events,
		FlushSlots:    m.flushSlots,
		RecoverySlots: d.recoverySlots,
		Failed:        func() { m.prober.logFailed(tp) },
		CompactionDue: m.cleaner.Wake,
		Outdated:      owner.Outdated,
		RetentionTime: owner.RetentionTime,

		OthersTakeWrites: owner.OthersTakeWrites,
	}
}

// makeStray renames a directory that the metadata does not know. It deletes nothing, in case the metadata is wrong.
func (m *Manager) makeStray(d *dataDir, f foundDir, id kmeta.UUID) error {
	topic := m.owner.Load().TopicName(id)
	if topic != "" && topic != f.tp.Topic { // it has taken the place of a log, which is missing now
		entries, err := m.o.FS.ReadDir(path.Join(d.path, f.name))
		if err != nil {
			return err
		}
		misplaced := storage.MisplacedError{Holds: TopicPartition{Topic: topic, Partition: f.tp.Partition}}
		if marks := logfile.PartitionMarks(entries); len(marks) > 0 {
			misplaced.Holds.Partition = marks[0].Partition
		}
		return m.renameToStray(d, f, misplaced.Holds, misplaced.Error())
	}
	if err := m.replayStray(d, f.tp); err != nil && !errors.As(err, new(*storage.MisplacedError)) {
		return err
	}
	cause := fmt.Sprintf("the metadata has no partition %s with topic id %v on this node", f.tp, id)
	if id == (kmeta.UUID{}) {
		cause = "its " + logfile.PartitionMetadata + " is missing, so its topic id is unknown"
	}
	if err := m.renameToStray(d, f, f.tp, cause); err != nil {
		return err
	}
	if id != (kmeta.UUID{}) { // without an id, it may be the log of the present topic
		m.forgetWatermark(d, f.tp)
	}
	return nil
}

// renameToStray makes a directory a stray of the partition whose records it holds.
func (m *Manager) renameToStray(d *dataDir, f foundDir, holds TopicPartition, cause string) error {
	name := logfile.FormatDirName(holds, logfile.DirStray)
	m.log.Error("stray partition: its directory is renamed and kept, and an empty log may replace it; "+
		"if this is unexpected, stop the node and inspect it",
		"partition", f.tp.String(), "directory", path.Join(d.path, f.name),
		"renamed", path.Join(d.path, name), "cause", cause)
	m.event(f.tp, storage.EventStray, "%s", cause)
	return m.rename(d, f.name, name)
}

func (ds *dirSet) rename(d *dataDir, name, newName string) error {
	if err := ds.o.FS.Rename(path.Join(d.path, name), path.Join(d.path, newName)); err != nil {
		return err
	}
	return ds.o.FS.SyncDir(d.path)
}

// CreateLog creates a partition's log in the directory with the fewest partitions. It returns an open log of the same
// topic id unchanged. Errors: *TopicIDError; *FailedError if the log exists but could not be opened; *DirsOfflineError
// if it may exist in an offline directory (see CreateNewLog).
func (m *Manager) CreateLog(tp TopicPartition, id kmeta.UUID) (*storage.Log, error) {
	return m.create(tp, id, false, true)
}

// CreateNewLog is CreateLog for a partition that was just created, which no offline directory can hold.
func (m *Manager) CreateNewLog(tp TopicPartition, id kmeta.UUID) (*storage.Log, error) {
	return m.create(tp, id, true, false)
}

// CreateFirstLog is CreateLog for a partition that was assigned while the node was down. It reports no lost log.
func (m *Manager) CreateFirstLog(tp TopicPartition, id kmeta.UUID) (*storage.Log, error) {
	return m.create(tp, id, false, false)
}

func (m *Manager) create(tp TopicPartition, id kmeta.UUID, isNew, expected bool) (*storage.Log, error) {
	stripe := m.stripe(tp)
	stripe.Lock()
	defer stripe.Unlock()
	m.openDeferred(tp)
	held, failed, closed := m.lookup(tp)
	switch {
	case closed:
		return nil, errClosed
	case held != nil:
		if have := held.log.TopicID(); have != id && have != (kmeta.UUID{}) && id != (kmeta.UUID{}) {
			return nil, &storage.TopicIDError{Partition: tp, Have: have, Want: id}
		}
		return held.log, nil
	case failed.err != nil:
		if !vfs.Exhausted(failed.err) {
			return nil, &storage.FailedError{Partition: tp, Err: failed.err}
		}
		return m.reopen(tp, id, failed)
	}
	if !isNew {
		if unread := m.unreadDirs(); len(unread) > 0 {
			return nil, &DirsOfflineError{tp, unread}
		}
		if missing := m.missingDirs(); len(missing) > 0 {
			return nil, &DirsMissingError{tp, missing}
		}
	}
	loss := m.Shortfall(tp)
	var tried []*dataDir
	var errs []error
	for {
		d := m.pickDir(tp, tried)
		if d == nil {
			errs = append(errs, errors.New("no log directory is online"))
			return nil, &storage.FailedError{Partition: tp, Err: errors.Join(errs...)}
		}
		err := m.createIn(d, tp, id)
		m.mu.Lock()
		d.endCreation(tp)
		m.mu.Unlock()
		if err == nil {
			if !isNew {
				m.setShortfall(tp, loss)
			}
			if expected {
				m.reportRecreated(d, tp)
			}
			return m.Log(tp), nil
		}
		if !isDirFault(err) {
			return nil, err
		}
		d.fail(err)
		tried, errs = append(tried, d), append(errs, err)
	}
}

// endCreation is called with Manager.mu held.
func (d *dataDir) endCreation(tp TopicPartition) {
	d.creating = slices.DeleteFunc(d.creating, func(other TopicPartition) bool { return other == tp })
}

// reportRecreated reports that the log of an existing partition was missing and is now empty.
func (m *Manager) reportRecreated(d *dataDir, tp TopicPartition) {
	const cause = "the log of an existing partition is in no log directory and is recreated empty. Its records are copied " +
		"from another replica if there is one; otherwise they are lost"
	m.log.Warn(cause, "partition", tp.String(), "directory", path.Join(d.path, tp.String()))
	m.o.Events(storage.Event{Partition: tp, Kind: storage.EventLogMissing, Offset: 0, Cause: cause})
}

// reopen retries a log that could not be opened for lack of free space or file descriptors. The caller holds tp's
// stripe.
func (m *Manager) reopen(tp TopicPartition, id kmeta.UUID, failed failedLog) (*storage.Log, error) {
	d := failed.dir
	have, err := storage.ReadPartitionMetadata(m.o.FS, path.Join(d.path, failed.name, logfile.PartitionMetadata))
	if err == nil && have != id && id != (kmeta.UUID{}) {
		return nil, &storage.TopicIDError{Partition: tp, Have: have, Want: id}
	}
	if err == nil {
		d.mu.Lock()
		clean := d.clean
		d.mu.Unlock()
		err = m.open(d, tp, have, true, clean && !failed.afterFailure, failed.afterFailure)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.failed[tp] = failedLog{d, failed.name, err, failed.afterFailure}
		return nil, &storage.FailedError{Partition: tp, Err: err}
	}
	delete(m.failed, tp)
	d.partitions-- // it was also counted as a failed log
	m.log.Info("a log that could not be opened is open now", "partition", tp.String(), "directory", d.path)
	return m.logs[tp].log, nil
}

// unreadDirs lists the directories that have been offline since the start, whose contents are unknown.
func (m *Manager) unreadDirs() (paths []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, d := range m.dirs {
		if d.offline() != nil && !d.loaded {
			paths = append(paths, d.path)
		}
	}
	return paths
}

func (m *Manager) createIn(d *dataDir, tp TopicPartition, id kmeta.UUID) error {
	if err := d.checkMounted(); err != nil {
		return err
	}
	// After a crash, the checkpoint entries of an earlier log of this name would truncate the new one or skip its
	// recovery.
	m.mu.Lock()
	delete(m.storedWatermarks, tp)
	m.mu.Unlock()
	d.forgetIfListed(tp)
	if d.pendingChange() {
		if err := m.writeCheckpoints(d); err != nil {
			return err
		}
	}
	m.purgeEarlierLog(d, tp)
	dir := path.Join(d.path, tp.String())
	_, statErr := m.o.FS.Stat(dir)
	err := m.open(d, tp, id, false, true, false)
	if err != nil && errors.Is(statErr, fs.ErrNotExist) {
		err = errors.Join(err, m.o.FS.RemoveAll(dir)) // it is empty, but the next start would report it as stray
	}
	return err
}

// DeleteLog renames a partition's directory and drops its checkpoint entries, also if its log has failed. The files are
// removed after log.segment.delete.delay.ms. An unknown partition is an fs.ErrNotExist.
func (m *Manager) DeleteLog(tp TopicPartition) error { return m.release(tp, logfile.DirDeleted) }

// SetAside is DeleteLog for a log that may be the only copy. Its directory is renamed to -stray, and kept.
func (m *Manager) SetAside(tp TopicPartition) error { return m.release(tp, logfile.DirStray) }

// release gives up a log, and renames its directory to kind.
func (m *Manager) release(tp TopicPartition, kind logfile.DirKind) error {
	stripe := m.stripe(tp)
	stripe.Lock()
	defer stripe.Unlock()
	m.openDeferred(tp)
	held, failed, closed := m.lookup(tp)
	name := logfile.FormatDirName(tp, kind)
	var d *dataDir
	switch {
	case closed:
		return errClosed
	case held != nil:
		d = held.dir
		if kind == logfile.DirStray && held.log.Err() == nil { // the journal may have its last records
			if err := held.log.Flush(); err != nil {
				return err
			}
		} else if kind == logfile.DirStray {
			m.cleaner.Abort(tp, "its log failed")
			held.log.Abandon()
			m.replayFailedStray(d, tp)
		}
		err := held.log.MarkDeleted(path.Join(d.path, name))
		if kind == logfile.DirDeleted && vfs.Exhausted(err) {
			m.cleaner.Abort(tp, "the partition was deleted")
			held.log.Abandon()
			err = d.removeAtOnce(tp)
		}
		if err != nil {
			return err
		}
	case failed.err != nil:
		d = failed.dir
		if kind == logfile.DirStray {
			m.replayFailedStray(d, tp)
		}
		err := m.rename(d, failed.name, name)
		if kind == logfile.DirDeleted && vfs.Exhausted(err) {
			err = d.removeAtOnce(tp)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err // a missing directory is no error: see markMissing
		}
		if j := d.journal.Load(); j != nil {
			j.Forget(tp)
		}
	default:
		return fmt.Errorf("%s: %w", tp, fs.ErrNotExist)
	}
	m.mu.Lock()
	if v := m.moves[tp]; v != nil {
		v.cancel()
	}
	delete(m.logs, tp)
	delete(m.failed, tp)
	delete(m.storedWatermarks, tp)
	d.partitions--
	m.mu.Unlock()
	m.cleaner.Abort(tp, "the partition was deleted")
	d.forget(tp)
	if kind == logfile.DirStray {
		const cause = "the metadata no longer has it on this node, and it has not been compared with the remaining replicas"
		m.log.Warn("stray partition: its directory is renamed and kept", "directory", path.Join(d.path, name), "cause", cause)
		m.event(tp, storage.EventStray, cause)
		if held != nil {
			held.log.Abandon()
		}
		return d.purgeJournal(tp) // an erasure later looks only at the stray
	}
	r := removal{dir: d, name: name, tp: tp}
	if held != nil {
		r.log, r.bytes = held.log, held.log.Size()
	}
	delay := m.deleteDelay.Load()
	m.event(tp, storage.EventDeleteLog,
		"the replica was moved to another broker, or its topic was deleted; its files are removed in %s (log.segment.delete.delay.ms)",
		units.FormatAge(delay))
	m.remover.add(r, millis(delay))
	return nil
}

// Truncate truncates a log and updates the checkpoints. Otherwise, after more appends and a crash, the old recovery
// point would cover bytes that were never fsynced. The caller must not append until it returns.
func (m *Manager) Truncate(tp TopicPartition, offset Offset) error {
	return m.truncate(tp, func(l *storage.Log) error { return l.Truncate(offset) })
}

// TruncateFullyAndStartAt empties a log, and updates the checkpoints as Truncate does.
func (m *Manager) TruncateFullyAndStartAt(tp TopicPartition, offset Offset) error {
	return m.truncate(tp, func(l *storage.Log) error { return l.TruncateFullyAndStartAt(offset) })
}

// LowerCheckpoints stores the offsets of a log that was shorter than the stored ones when it was opened. Call it before the first
// append: after a crash the old recovery point would vouch for unflushed bytes, and the old high watermark for uncommitted records.
// Opening does not do this itself, because the old values are the evidence of the loss until the caller has recorded that.
func (lt *logTable) LowerCheckpoints(tp TopicPartition) error {
	h := lt.managed(tp)
	if h == nil || !h.dir.savedBeyond(h, h.log.EndOffset()) {
		return nil
	}
	return lt.writeCheckpoints(h.dir)
}

// DeleteRecordsDurably is the log's DeleteRecords, but stores the new log start offset at once.
func (lt *logTable) DeleteRecordsDurably(tp TopicPartition, offset Offset) error {
	h := lt.managed(tp)
	if h == nil {
		return fmt.Errorf("%s: %w", tp, fs.ErrNotExist)
	}
	if _, err := h.log.DeleteRecords(offset); err != nil {
		return err
	}
	return lt.writeLogStarts(h.dir)
}

// StoreDurableStart stores the log start offset of a durable log at once, with one write for all logs of its directory. Other logs wait
// for the periodic checkpoint, as in Kafka.
func (lt *logTable) StoreDurableStart(tp TopicPartition) error {
	h := lt.managed(tp)
	if h == nil || !h.log.Durable() {
		return nil
	}
	if start, needed := logStart(h); !needed || start <= h.dir.savedStart(h) {
		return nil
	}
	return lt.writeLogStarts(h.dir)
}

func (m *Manager) truncate(tp TopicPartition, cut func(*storage.Log) error) error {
	stripe := m.stripe(tp)
	stripe.Lock()
	defer stripe.Unlock()
	h, _, closed := m.lookup(tp)
	switch {
	case closed:
		return errClosed
	case h == nil:
		return fmt.Errorf("%s: %w", tp, fs.ErrNotExist)
	}
	if err := cut(h.log); err != nil {
		return err
	}
	m.lowerCleanerCheckpoint(h)
	end := h.log.EndOffset()
	m.mu.Lock()
	if m.storedWatermarks[tp] > end {
		m.storedWatermarks[tp] = end
	}
	m.mu.Unlock()
	h.watermark.Store(min(h.watermark.Load(), int64(end)))
	if !h.dir.savedBeyond(h, end) {
		return nil // the usual case, so that a failover of many partitions writes no checkpoint
	}
	return h.dir.truncations.Do(true, func(bool) error { return m.writeCheckpoints(h.dir) })
}

// lowerCleanerCheckpoint makes the records that follow a truncation count as dirty. writeRecoveryPoints stores the
// change.
func (m *Manager) lowerCleanerCheckpoint(h *managedLog) {
	segments := h.log.Segments()
	active := segments[len(segments)-1].BaseOffset
	h.log.LimitCleanedTo(active)
	h.dir.mu.Lock()
	defer h.dir.mu.Unlock()
	if to, ok := h.dir.cleaner.entries[h.tp]; ok && to > active {
		h.dir.cleaner.entries[h.tp] = active
		h.dir.cleaner.changed = true
	}
}
