package logdir

import (
	"errors"
	"slices"
)

func (lt *logTable) writeCheckpoints(d *dataDir) error {
	return errors.Join(lt.writeRecoveryPoints(d), lt.writeLogStarts(d), lt.writeHighWatermarks(d))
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

func (lt *logTable) writeRecoveryPoints(d *dataDir) error {
	return errors.Join(d.write(recoveryPoints, lt.logsOf(d)), d.writeCleaner())
}

func (lt *logTable) writeLogStarts(d *dataDir) error {
	return d.write(logStarts, lt.logsOf(d))
}

func (lt *logTable) writeHighWatermarks(d *dataDir) error {
	return d.write(highWatermarks, lt.logsOf(d))
}

func (m *Manager) refreshAndWriteWatermarks(d *dataDir) error {
	for _, h := range m.logsIn(d, nil) {
		m.refreshWatermark(h)
	}
	return m.writeHighWatermarks(d)
}

// refreshWatermark updates h.watermark from Owner.HighWatermark.
func (m *Manager) refreshWatermark(h *managedLog) {
	if m.owner.Load().HighWatermark != nil {
		if hw, ok := m.owner.Load().HighWatermark(h.tp); ok {
			h.watermark.Store(int64(hw))
		}
	}
}

func (lt *logTable) logsOf(d *dataDir) func([]*managedLog) []*managedLog {
	return func(into []*managedLog) []*managedLog { return lt.logsIn(d, into) }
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

// savedStart returns the log start offset that the checkpoint has for a log, or 0.
func (d *dataDir) savedStart(h *managedLog) Offset {
	d.mu.Lock()
	defer d.mu.Unlock()
	return h.saved[logStarts].offset
}
