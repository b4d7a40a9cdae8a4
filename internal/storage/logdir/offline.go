package logdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A log or directory that fails goes offline, and comes back online once it works again:
//
//	failed  A failed write or fsync fails its log, and the directory is probed at once. A directory goes offline,
//	        with all its logs, if the probe, a checkpoint, the creation of a log or a removal fails.
//	probed  A file is written, fsynced, read back and removed. The pause between probes grows from
//	        disk.check.interval.ms to probePauseMax.
//	online  The directory is read as at a start. Each failed log is recovered as after a crash, and its bytes
//	        beyond the recovery point are written again: see storage.LogOptions.AfterFailure.
//
// The metadata log is never reopened. Its writer's state in memory depends on it, so the node must restart.

const (
	probeFile     = ".quire-probe" // with .tmp; Kafka ignores plain files that it does not know
	probeBytes    = 4096
	probePauseMax = 30 * time.Second
	// reopenPauseMax is the longest pause before a log that failed, on a directory that works, is tried again.
	reopenPauseMax = 10 * time.Minute
)

// A prober brings failed logs and directories back online. One goroutine runs it.
type prober struct {
	wake chan struct{} // signals a new failure

	mu     lock.Mutex // a leaf; guards failed
	failed map[TopicPartition]bool

	// The rest belongs to the goroutine.
	dirs map[*dataDir]*backoff
	logs map[TopicPartition]*backoff
}

// A backoff schedules retries with doubling pauses.
type backoff struct {
	next     time.Time
	pause    time.Duration
	reported bool // the log's failure was reported
	diskFull bool // the log's disk was full at the last check
}

func (p *backoff) due() bool { return !time.Now().Before(p.next) }

// schedule sets the time of the next try. The pause resets after a long time without one.
func (p *backoff) schedule(minPause, maxPause time.Duration) {
	if now := time.Now(); now.Sub(p.next) > 2*maxPause {
		p.pause = 0
	}
	p.pause = min(max(minPause, 2*p.pause), max(minPause, maxPause))
	p.next = time.Now().Add(p.pause)
}

func newProber() *prober {
	return &prober{
		wake: make(chan struct{}, 1), failed: map[TopicPartition]bool{}, dirs: map[*dataDir]*backoff{},
		logs: map[TopicPartition]*backoff{},
	}
}

// notify wakes the prober.
func (p *prober) notify() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// logFailed has the prober try to reopen a log. The caller may hold that log's lock.
func (p *prober) logFailed(tp TopicPartition) {
	p.mu.Lock()
	p.failed[tp] = true
	p.mu.Unlock()
	p.notify()
}

// failedPartitions are the partitions whose logs failed.
func (p *prober) failedPartitions() []TopicPartition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.failed))
}

func (p *prober) forget(tp TopicPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.failed, tp)
}

func (p *prober) run(ctx context.Context, m *Manager) {
	every := millis(m.o.Disk.CheckMs)
	if every <= 0 {
		return
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-tick.C:
		}
		if p.check(ctx, m, every) {
			m.owner.Load().BackOnline()
		}
	}
}

// check probes what has failed, and reports whether anything came back online.
func (p *prober) check(ctx context.Context, m *Manager, every time.Duration) (recovered bool) {
	for _, d := range m.dirs {
		if d.offline() != nil && p.dirs[d] == nil {
			m.failLogs(d)
			p.dirs[d] = &backoff{}
			p.dirs[d].schedule(every, probePauseMax)
		}
	}
	for _, tp := range p.failedPartitions() {
		recovered = p.checkLog(m, tp, every) || recovered
	}
	recovered = m.replaceUnusable() || recovered
	for tp, retry := range p.logs {
		if !retry.reported && time.Since(retry.next) > 2*reopenPauseMax {
			delete(p.logs, tp) // its pause would reset anyway
		}
	}
	for d, retry := range p.dirs {
		if ctx.Err() != nil {
			return recovered
		}
		if !retry.due() {
			continue
		}
		if err := m.bringOnline(ctx, d); err != nil {
			retry.schedule(every, probePauseMax)
			m.log.Info("a log directory is still offline", "directory", d.path, "error", err, "again_in", retry.pause)
			continue
		}
		delete(p.dirs, d)
		recovered = true
	}
	return recovered
}

// checkLog probes a failed log's directory, which may have failed as a whole, and reopens the log when it is due. It
// reports whether the log is online again.
func (p *prober) checkLog(m *Manager, tp TopicPartition, every time.Duration) bool {
	d, cause := m.failureOf(tp)
	retry := p.logs[tp]
	switch {
	case d == nil:
		p.forget(tp) // deleted, reopened, or failed in a way that no retry fixes
		if retry != nil {
			retry.reported = false
		}
		return false
	case d.offline() != nil:
		return false // it comes back with its directory
	}
	if retry == nil {
		retry = &backoff{}
		p.logs[tp] = retry
	}
	wasFull := retry.diskFull
	if retry.diskFull = d.disk.full.Load(); wasFull && !retry.diskFull {
		retry.next = time.Now() // space was freed, so the rest of the pause is not needed
	}
	first := !retry.reported
	if first {
		retry.reported = true
		if retry.due() { // otherwise it failed again soon after reopening, and keeps its pause
			retry.schedule(every, reopenPauseMax)
		}
		m.log.Error("a log has failed: its partition is offline until its disk works",
			"partition", tp.String(), "directory", d.path, "error", cause)
		m.event(tp, storage.EventLogFailed, "%s", cause)
	}
	due := retry.due()
	if !due && !first {
		return false
	}
	if err := d.probe(); err != nil {
		d.fail(err)
		return false
	}
	if !due {
		return false
	}
	retry.schedule(every, reopenPauseMax)
	if !m.reopenFailed(d, foundDir{tp.String(), tp}, m.currentKeep()) {
		return false
	}
	p.forget(tp)
	retry.reported = false
	m.log.Info("reopened a failed log; its partition is online",
		"partition", tp.String(), "directory", d.path, "had_failed", cause)
	m.event(tp, storage.EventLogOnline, "its directory %s works; it had failed: %v", d.path, cause)
	return true
}

// failureOf returns the directory and the error of a log that has failed, or that an error which can pass kept from opening.
// Otherwise both are nil.
func (lt *logTable) failureOf(tp TopicPartition) (*dataDir, error) {
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	if h := lt.logs[tp]; h != nil {
		if err := h.log.Err(); err != nil {
			return h.dir, err
		}
		return nil, nil
	}
	if f, ok := lt.failed[tp]; ok && f.mayOpenLater() {
		return f.dir, f.err
	}
	return nil, nil
}

// mayOpenLater reports whether the cause is the disk, or a lack of space or file descriptors, and not the log's own files.
func (f failedLog) mayOpenLater() bool {
	return storage.IsTemporary(f.err) || (isDirFault(f.err) && !errors.Is(f.err, fs.ErrNotExist))
}

// failLogs reports that a directory is offline, and fails its logs.
func (m *Manager) failLogs(d *dataDir) {
	err := d.offline()
	held := m.logsIn(d, nil)
	m.event(TopicPartition{}, storage.EventDirOffline, "%s: %v; %d partitions are offline", d.path, err, len(held))
	for _, h := range held {
		h.log.Fail(fmt.Errorf("log directory %s is offline: %w", d.path, err))
	}
}

// checkMounted verifies that the directory still has its meta.properties and directory id. An unmounted volume leaves
// an empty directory that still accepts files.
func (d *dataDir) checkMounted() error { return d.checkMountedAs(d.id()) }

func (d *dataDir) checkMountedAs(known kmeta.UUID) error {
	err := d.checkDirectoryID(known)
	if err != nil && d.ownMetaReplacement(known) != nil { // only the file is damaged, and restoreMeta follows
		return nil
	}
	return err
}

func (d *dataDir) checkDirectoryID(known kmeta.UUID) error {
	meta, formatted, err := Formatted(d.fs, d.path)
	var damaged *DirError
	switch {
	case errors.As(err, &damaged):
		return nil // rescan reports a damaged file
	case vfs.NoDescriptor(err):
		return nil // the directory itself may be fine
	case err != nil:
		return err
	case !formatted:
		return fmt.Errorf("%s is missing: is the volume mounted?: %w", metaFile, fs.ErrNotExist)
	case known != (kmeta.UUID{}) && meta.DirectoryID == (kmeta.UUID{}):
		return fmt.Errorf("%s has no directory.id: the file is damaged, or %w", metaFile, errOtherVolume)
	case known != (kmeta.UUID{}) && known != meta.DirectoryID:
		return fmt.Errorf("%s gives directory.id %v, which was %v: %w", metaFile, meta.DirectoryID, known, errOtherVolume)
	}
	return nil
}

var errOtherVolume = errors.New("another volume is mounted there")

// probe returns an error unless the directory is mounted and a file can be written to it and read back.
func (d *dataDir) probe() error {
	if err := d.checkMounted(); err != nil {
		return err
	}
	name := path.Join(d.path, probeFile+".tmp")
	err := d.tryFile(name)
	if vfs.Exhausted(err) {
		err = nil // a full disk stays online: see diskfull.go
	}
	if rm := d.fs.Remove(name); rm != nil && !errors.Is(rm, fs.ErrNotExist) {
		err = errors.Join(err, rm)
	}
	return err
}

func (d *dataDir) tryFile(name string) error {
	f, err := d.fs.OpenFile(name, logfile.CreateFlags, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	var wrote, read [probeBytes]byte
	for i := range wrote {
		wrote[i] = byte(rand.Uint32())
	}
	if _, err := f.WriteAt(wrote[:], 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if _, err := f.ReadAt(read[:], 0); err != nil {
		return err
	}
	if !bytes.Equal(wrote[:], read[:]) {
		return fmt.Errorf("%s: the data read back differs from the data written", name)
	}
	return d.fs.SyncDir(d.path)
}

// bringOnline brings an offline directory online, if it works again.
func (m *Manager) bringOnline(ctx context.Context, d *dataDir) error {
	cause := d.offline()
	if err := d.probe(); err != nil {
		return err
	}
	// Lock the directory again, because the old lock file may be on a volume that is gone.
	if err := d.unlock(); err != nil {
		m.log.Warn("could not release the directory lock", "directory", d.path, "error", err)
	}
	var err error
	if d.lock, err = lockDir(m.o.FS, d.path); err != nil {
		return err
	}
	if err := d.restoreMeta(); err != nil {
		return err
	}
	found, err := m.rescan(d)
	if err != nil {
		return err
	}
	d.disk.volume.Store(0) // it may have come back as another device
	if d.metadataOnly {
		d.failure.Store(nil)
		return nil
	}
	for _, h := range m.logsIn(d, nil) { // one may have been created since failLogs, and would keep the old journal
		h.log.Fail(fmt.Errorf("log directory %s is offline: %w", d.path, cause))
	}
	if err := m.openJournal(d); err != nil {
		return err
	}
	begun := time.Now()
	m.log.Info("a log directory is accessible again: recovering its logs",
		"directory", d.path, "logs", len(found), "had_failed", cause)
	present := map[TopicPartition]bool{}
	var group errgroup.Group
	group.SetLimit(max(1, m.o.RecoveryThreads))
	keep := m.currentKeep()
	for _, f := range found {
		present[f.tp] = true
		group.Go(func() error {
			if ctx.Err() == nil && !m.reopenFailed(d, f, keep) {
				m.prober.logFailed(f.tp)
			}
			return nil
		})
	}
	_ = group.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	// If the volume vanished during the recovery, its logs must not be reported as lost: they return with it.
	if err := d.checkMounted(); err != nil {
		for _, h := range m.logsIn(d, nil) {
			h.log.Fail(fmt.Errorf("log directory %s is offline: %w", d.path, err))
		}
		return err
	}
	for _, h := range m.logsIn(d, nil) {
		if !present[h.tp] {
			m.markMissing(d, h)
		}
	}
	m.dropStaleEntries(d)
	m.journalRecovered(d)
	d.failure.Store(nil)
	m.watchDisk(d, true)
	m.log.Info("a log directory is online again", "directory", d.path, "logs", len(found), "took", time.Since(begun))
	m.event(TopicPartition{}, storage.EventDirOnline, "%s works again; %d logs were recovered; it had failed: %v",
		d.path, len(found), cause)
	return nil
}

// rescan reads an offline directory as a start would, marks it as in use, and returns its partitions.
func (m *Manager) rescan(d *dataDir) ([]foundDir, error) {
	now := &dataDir{fs: d.fs, log: d.log, path: d.path, brokerEpoch: -1}
	if err := now.read(); err != nil {
		return nil, err
	}
	others := []*dataDir{now}
	for _, o := range m.dirs {
		if o != d && o.offline() == nil {
			others = append(others, o)
		}
	}
	if _, err := checkMetas(others, m.o.NodeID, m.meta.ClusterID); err != nil {
		return nil, err
	}
	var live []foundDir
	for _, f := range now.found.live {
		switch {
		case f.tp.Topic != logfile.MetadataTopic:
			live = append(live, f)
		case d != m.metadataDir:
			return nil, dirErrorf(d.path, "found %s, which belongs only in the metadata directory %s",
				f.name, m.metadataDir.path)
		}
	}
	if err := now.markInUse(); err != nil {
		return nil, err
	}
	if now.meta.DirectoryID == (kmeta.UUID{}) {
		now.meta = Meta{ClusterID: m.meta.ClusterID, NodeID: m.meta.NodeID, DirectoryID: kmeta.RandomUUID()}
		if err := writeMeta(m.o.FS, d.path, now.meta); err != nil {
			return nil, err
		}
	}
	d.mu.Lock()
	d.setMeta(now.meta)
	d.clean, d.brokerEpoch = now.clean, now.brokerEpoch
	d.checkpoints, d.cleaner = now.checkpoints, now.cleaner
	d.mu.Unlock()
	m.mu.Lock()
	first := !d.loaded
	for tp, offset := range now.checkpoints[highWatermarks].entries {
		if m.logs[tp] == nil {
			m.storedWatermarks[tp] = offset
		}
	}
	m.mu.Unlock()
	if first {
		for _, name := range now.found.deleted {
			m.remover.add(removal{dir: d, name: name}, millis(m.o.SegmentDeleteDelayMs))
		}
	}
	for _, f := range now.found.futures {
		m.holdFuture(d, f)
	}
	return live, nil
}

// reopenFailed opens a log that has failed or was never loaded, and reports whether it is open. keep is as for
// LoadLogs.
func (m *Manager) reopenFailed(d *dataDir, f foundDir, keep keepFunc) bool {
	stripe := m.stripe(f.tp)
	stripe.Lock()
	defer stripe.Unlock()
	m.openDeferred(f.tp)
	old, failed, closed := m.lookup(f.tp)
	if closed {
		return false
	}
	if known := failed.dir == d || (old != nil && old.dir == d); !known && d.lacks(f.name) {
		return false // it was deleted or set aside after the caller found it
	}
	if old != nil && (old.dir != d || old.log.Err() == nil) {
		if old.dir == d {
			return true
		}
		// The topic was recreated in another directory while this one was offline.
		keep = func(TopicPartition, kmeta.UUID) bool { return false }
	}
	afterFailure := old != nil || failed.dir == d && failed.afterFailure
	if old != nil && old.dir == d {
		m.cleaner.Abort(f.tp, "its log failed")
		old.log.Abandon()
		d.keepEntries(old)
		m.mu.Lock()
		if hw, ok := watermark(old); ok {
			m.storedWatermarks[f.tp] = hw
		}
		delete(m.logs, f.tp) // the stripe keeps it from being recreated meanwhile
		d.partitions--
		m.mu.Unlock()
	}
	if failed.dir == d {
		m.dropFailed(f.tp)
	}
	d.mu.Lock()
	clean := d.clean && !afterFailure
	d.mu.Unlock()
	m.loadAs(d, f, keep, clean, afterFailure)
	return m.Log(f.tp) != nil
}

// lacks reports whether the directory has no entry of that name. It looks twice, because an unmounted volume has no entries either.
func (d *dataDir) lacks(name string) bool {
	missing := func() bool {
		_, err := d.fs.Stat(path.Join(d.path, name))
		return errors.Is(err, fs.ErrNotExist)
	}
	return missing() && d.checkMounted() == nil && missing()
}

// keepEntries moves a failed log's checkpoint entries to those of the logs that are not open.
func (d *dataDir) keepEntries(h *managedLog) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for kind := range checkpointKinds {
		c := &d.checkpoints[kind]
		if _, known := c.entries[h.tp]; !known && h.saved[kind].ok {
			c.entries[h.tp] = h.saved[kind].offset
		}
	}
	// A log start offset never falls (storage I3).
	if start, ok := logStart(h); ok && start > d.checkpoints[logStarts].entries[h.tp] {
		d.checkpoints[logStarts].entries[h.tp] = start
		d.checkpoints[logStarts].changed = true
	}
}

func (lt *logTable) dropFailed(tp TopicPartition) {
	lt.mu.Lock()
	defer lt.mu.Unlock()
	if f, ok := lt.failed[tp]; ok {
		delete(lt.failed, tp)
		f.dir.partitions--
	}
}

// markMissing closes a log that its recovered directory no longer has. It is not recreated, because it would pass for
// an empty partition.
func (m *Manager) markMissing(d *dataDir, h *managedLog) {
	stripe := m.stripe(h.tp)
	stripe.Lock()
	defer stripe.Unlock()
	m.mu.Lock()
	mine := m.logs[h.tp] == h
	if mine {
		delete(m.logs, h.tp)
		err := fmt.Errorf("%s no longer exists: %w", path.Join(d.path, h.tp.String()), fs.ErrNotExist)
		m.failed[h.tp] = failedLog{d, h.tp.String(), err, true}
	}
	m.mu.Unlock()
	if !mine {
		return
	}
	h.log.Abandon()
	m.log.Error("a partition is missing from its recovered log directory and stays offline",
		"partition", h.tp.String(), "directory", d.path)
	m.event(h.tp, storage.EventLogFailed, "its directory is missing from %s", d.path)
}
