package logdir

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/storage/segments"
)

// The loops of a Manager. Start begins them, Close and Abort wait for their end:
//
//	checkpoints   one loop for each kind; a file is written only when its content has changed, or there is none
//	retention     has each log drop the segments that its topic's rules let go
//	cleaners      compact logs, one at a time each: see cleaner
//	expiry        has each log forget producers that are silent
//	disks         look how much space is left: see diskWatch
//	prober        brings online logs and directories that failed: see prober
//	removal       removes the directories of deleted partitions, after their delay

// Start begins the background work: flushing, checkpoints, retention, expiry of producers, removal of -delete directories.
func (m *Manager) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.started || m.ended {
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
	loop(millis(m.o.ProducerExpirationCheckMs), m.o.ProducerExpirationCheckMs, m.expireProducers) // not at once: a producer that came back with its log has a while to go on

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

// millis is ms as a Duration: 0 for none, and for what a Duration cannot hold, so that log.flush.scheduler.interval.ms=9223372036854775807 is never.
func millis(ms int64) time.Duration {
	if ms <= 0 || ms > math.MaxInt64/int64(time.Millisecond) {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

// eachDir runs a write on each directory that is online. A write that failed is tried again at the next turn; whether the directory
// is given up is decided where the error was seen.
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
	if m.prober.look(ctx, m, millis(m.o.Disk.CheckMs)) {
		m.o.BackOnline()
	}
	m.applyRetention(ctx)
	m.eachDir(m.writeCheckpoints)(ctx)
}

func (m *Manager) writeCheckpoints(d *dataDir) error {
	return errors.Join(m.writeRecoveryPoints(d), m.writeLogStarts(d), m.writeHighWatermarks(d))
}

// writeMissing writes the checkpoints that a directory has never had: one in use has them all soon after its first start.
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
	return errors.Join(d.write(recoveryPoints, m.logsOf(d), recoveryPoint), d.writeCleaner())
}

func (m *Manager) writeLogStarts(d *dataDir) error {
	return d.write(logStarts, m.logsOf(d), logStart)
}

func (m *Manager) writeHighWatermarks(d *dataDir) error {
	return d.write(highWatermarks, m.logsOf(d), watermark)
}

func (m *Manager) refreshAndWriteWatermarks(d *dataDir) error {
	for _, h := range m.heldIn(d, nil) {
		m.refreshWatermark(h)
	}
	return m.writeHighWatermarks(d)
}

func (m *Manager) logsOf(d *dataDir) func([]*heldLog) []*heldLog {
	return func(into []*heldLog) []*heldLog { return m.heldIn(d, into) }
}

func recoveryPoint(h *heldLog) (Offset, bool) { return h.log.RecoveryPoint(), true }

func watermark(h *heldLog) (Offset, bool) {
	hw := h.watermark.Load()
	return Offset(hw), hw >= 0
}

// logStart gives only starts that lie inside the first segment: any other is that segment's name, unless the log is tiered.
func logStart(h *heldLog) (Offset, bool) {
	start := h.log.StartOffset()
	if start == 0 {
		return 0, false // no segment begins below
	}
	if start <= h.log.FirstBaseOffset() && !h.log.Tiered() {
		return 0, false
	}
	return start, true
}

// applyRetention deletes nothing of a log whose high watermark nobody knows.
func (m *Manager) applyRetention(ctx context.Context) {
	for _, h := range m.heldIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		m.retainLog(h)
	}
	m.shed(ctx)
}

// retainLog has a log drop what its rules let go, unless it is being cleaned: after that is time enough.
func (m *Manager) retainLog(h *heldLog) {
	m.refreshWatermark(h)
	hw, ok := watermark(h)
	if !ok || h.log.Err() != nil || m.cleaner.Busy(h.tp) {
		return
	}
	// A tiered log's segments do not show its start. With an old one, those that go without a copy would leave a gap.
	if h.log.Tiered() && h.dir.savedStart(h) < h.log.StartOffset() {
		if err := m.writeLogStarts(h.dir); err != nil { // a full disk needs the deletion all the more
			m.log.Error("checkpoint write failed", "directory", h.dir.path, "error", err)
		}
	}
	if _, err := h.log.DeleteOldSegments(hw); err != nil {
		m.log.Error("could not delete old segments", "partition", h.tp.String(), "error", err)
	}
}

// savedStart returns the log start offset that the checkpoint has for a log, or 0.
func (d *dataDir) savedStart(h *heldLog) Offset {
	d.mu.Lock()
	defer d.mu.Unlock()
	return h.saved[logStarts].offset
}

func (m *Manager) expireProducers(ctx context.Context) {
	for _, h := range m.heldIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		h.log.ExpireProducers()
	}
}
