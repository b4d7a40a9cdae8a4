package logdir

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/segments"
)

// Start runs these loops, and Close and Abort wait for them:
//
//	checkpoints  one loop for each file; it writes only if the content has changed or the file is missing
//	retention    deletes the segments that each topic's settings no longer keep
//	files        notices segment files that were removed or shortened, and restores meta.properties
//	cleaners     compact one log each at a time: see package cleaner
//	expiry       drops idle producers
//	disks        checks free space: see diskWatch
//	prober       brings failed logs and directories back online
//	removal      removes the directories of deleted partitions after their delay

// Start begins the background work.
func (m *Manager) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.started || m.closed {
		return
	}
	m.started = true
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	delay := millis(m.o.InitialTaskDelayMs)
	loop := func(delay time.Duration, everyMs int64, do func(context.Context)) {
		if every := millis(everyMs); every > 0 {
			m.loops.Go(func() { segments.Repeat(ctx, delay, every, do) })
		}
	}
	m.loops.Go(func() { m.eachDir(m.writeMissing)(ctx) })
	loop(delay, m.o.FlushCheckpointMs, m.eachDir(m.writeRecoveryPoints))
	loop(delay, m.o.LogStartCheckpointMs, m.eachDir(m.writeLogStarts))
	loop(0, m.o.HighWatermarkCheckpointMs, m.eachDir(m.refreshAndWriteWatermarks))
	loop(delay, m.o.RetentionCheckMs, m.applyRetention)
	loop(millis(fileCheckMs), fileCheckMs, m.checkFiles)
	// The first check waits, so that the producers restored with a log have time to continue.
	loop(millis(m.o.ProducerExpirationCheckMs), m.o.ProducerExpirationCheckMs, m.expireProducers)

	for _, d := range m.dirs {
		if d.offline() != nil {
			continue
		}
		for _, name := range d.found.deleted {
			m.remover.add(removal{dir: d, name: name}, millis(m.o.SegmentDeleteDelayMs))
		}
	}
	m.loops.Go(func() { m.remover.run(ctx, m) })
	for _, d := range m.dirs {
		if d.offline() == nil {
			m.watchDisk(d, false)
		}
	}
	loop(millis(m.o.Disk.CheckMs), m.o.Disk.CheckMs, m.watchDisks)
	m.loops.Go(func() { m.prober.run(ctx, m) })
	m.cleaner.Start(ctx)
}

// millis converts ms to a Duration. It returns 0, meaning never, for values that are not positive or too large, such as
// log.flush.scheduler.interval.ms=9223372036854775807.
func millis(ms int64) time.Duration {
	if ms <= 0 || ms > math.MaxInt64/int64(time.Millisecond) {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// eachDir returns a task that runs write on each online directory. A failed write is retried at the next run; write
// itself decides whether the directory goes offline.
func (m *Manager) eachDir(write func(*dataDir) error) func(context.Context) {
	return func(context.Context) {
		for _, d := range m.dirs {
			if d.offline() != nil {
				continue
			}
			if err := write(d); err != nil {
				m.log.Error("checkpoint write failed", "directory", d.path, "error", err)
			}
		}
	}
}

// Maintain runs one round of the periodic work on the caller's goroutine, for deterministic tests that do not call Start.
func (m *Manager) Maintain(ctx context.Context) {
	if m.prober.check(ctx, m, millis(m.o.Disk.CheckMs)) {
		m.o.BackOnline()
	}
	m.applyRetention(ctx)
	m.eachDir(m.writeCheckpoints)(ctx)
}

func (m *Manager) writeCheckpoints(d *dataDir) error {
	return errors.Join(m.writeRecoveryPoints(d), m.writeLogStarts(d), m.writeHighWatermarks(d))
}

// writeMissing creates the checkpoint files that a directory lacks, so that it has all of them soon after its first
// start.
func (m *Manager) writeMissing(d *dataDir) error {
	d.mu.Lock()
	missing := slices.ContainsFunc(d.checkpoints[:], func(c checkpointState) bool { return c.missing })
	d.mu.Unlock()
	if !missing {
		return nil
	}
	return errors.Join(m.writeRecoveryPoints(d), m.writeLogStarts(d), m.refreshAndWriteWatermarks(d))
}

func (m *Manager) writeRecoveryPoints(d *dataDir) error {
	return errors.Join(d.write(recoveryPoints, m.logsOf(d)), d.writeCleaner())
}

func (m *Manager) writeLogStarts(d *dataDir) error {
	return d.write(logStarts, m.logsOf(d))
}

func (m *Manager) writeHighWatermarks(d *dataDir) error {
	return d.write(highWatermarks, m.logsOf(d))
}

func (m *Manager) refreshAndWriteWatermarks(d *dataDir) error {
	for _, h := range m.logsIn(d, nil) {
		m.refreshWatermark(h)
	}
	return m.writeHighWatermarks(d)
}

func (m *Manager) logsOf(d *dataDir) func([]*managedLog) []*managedLog {
	return func(into []*managedLog) []*managedLog { return m.logsIn(d, into) }
}

func recoveryPoint(h *managedLog) (Offset, bool) {
	return h.log.StoredRecoveryPoint(), true
}

func watermark(h *managedLog) (Offset, bool) {
	hw := h.watermark.Load()
	return Offset(hw), hw >= 0
}

// logStart returns a log's entry for the log start offset checkpoint. A start that a file name shows needs none.
func logStart(h *managedLog) (Offset, bool) {
	start := h.log.StartOffset()
	if start == 0 || h.log.SegmentsShowStart() {
		return 0, false
	}
	return start, true
}

// applyRetention runs the retention check on every log whose high watermark is known.
func (m *Manager) applyRetention(ctx context.Context) {
	if m.openAllDeferred != nil {
		m.openAllDeferred(ctx)
	}
	unsaved, expired := map[*dataDir]bool{}, map[*dataDir][]TopicPartition{}
	for _, h := range m.logsIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		m.retainLog(h)
		if h.expired.Swap(false) {
			expired[h.dir] = append(expired[h.dir], h.tp)
		}
		if h.log.ExactRetention() && h.dir.offline() == nil {
			unsaved[h.dir] = true
		}
	}
	m.enforceDiskPercent(ctx)
	for d := range unsaved { // or a crash would make expired records readable again
		if err := m.writeLogStarts(d); err != nil {
			m.log.Error("checkpoint write failed", "directory", d.path, "error", err)
		}
		if err := d.purgeJournal(expired[d]...); err != nil {
			m.log.Error("could not apply retention.exact", "directory", d.path, "error", err)
		}
	}
}

// retainLog applies retention to one log. A log that is being compacted keeps its segments until that is done.
func (m *Manager) retainLog(h *managedLog) {
	m.refreshWatermark(h)
	hw, ok := watermark(h)
	if !ok || h.log.Err() != nil {
		return
	}
	if err := h.log.ExpireRecords(hw); err != nil {
		m.log.Error("could not apply retention.exact", "partition", h.tp.String(), "error", err)
	}
	if m.cleaner.Busy(h.tp) {
		return
	}
	// A tiered log's segments do not show its start offset. With an old checkpoint, deleting segments that have no copy
	// would leave a gap.
	if h.log.Tiered() && h.dir.savedStart(h) < h.log.StartOffset() {
		if err := m.writeLogStarts(h.dir); err != nil { // go on: a full disk needs the deletion
			m.log.Error("checkpoint write failed", "directory", h.dir.path, "error", err)
		}
	}
	deleted, err := h.log.DeleteOldSegments(hw)
	if err != nil {
		m.log.Error("could not delete old segments", "partition", h.tp.String(), "error", err)
	}
	if deleted > 0 && h.log.ExactRetention() {
		h.expired.Store(true)
	}
}

// savedStart returns the log start offset that the checkpoint has for a log, or 0.
func (d *dataDir) savedStart(h *managedLog) Offset {
	d.mu.Lock()
	defer d.mu.Unlock()
	return h.saved[logStarts].offset
}

// fileCheckMs is the pause between two checks of the segment files. A check costs one stat for each.
const fileCheckMs = 30_000

func (m *Manager) checkFiles(ctx context.Context) {
	for _, d := range m.dirs {
		if d.offline() != nil {
			continue
		}
		if err := d.restoreMeta(); err != nil {
			m.log.Error("cannot restore meta.properties; it is retried", "directory", d.path, "error", err)
		}
	}
	for _, h := range m.logsIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		if err := h.log.CheckFiles(); storage.IsTemporary(err) { // any other error has failed the log, which the prober reports
			m.log.Warn("could not check the segment files", "partition", h.tp.String(), "error", err)
		}
	}
}

func (m *Manager) expireProducers(ctx context.Context) {
	for _, h := range m.logsIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		h.log.ExpireProducers()
	}
}
