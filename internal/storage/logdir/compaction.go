package logdir

import (
	"context"
	"errors"
	"io/fs"

	"github.com/quire-log/quire/internal/storage/cleaner"
)

// cleanedTo returns a log's first dirty offset from the cleaner's checkpoint, or -1.
func (d *dataDir) cleanedTo(tp TopicPartition) Offset {
	d.mu.Lock()
	defer d.mu.Unlock()
	if o, ok := d.cleaner.entries[tp]; ok {
		return o
	}
	return -1
}

// CleanedTo returns the offset below which a log has been compacted, or -1. It outlasts a change of cleanup.policy.
func (lt *logTable) CleanedTo(tp TopicPartition) Offset {
	if h := lt.managed(tp); h != nil {
		return h.dir.cleanedTo(tp)
	}
	return -1
}

// setCleaned stores a log's first dirty offset, unless the log was deleted.
func (lt *logTable) setCleaned(h *managedLog, to Offset) error {
	d := h.dir
	d.mu.Lock()
	if lt.Log(h.tp) != h.log {
		d.mu.Unlock()
		return nil
	}
	d.cleaner.entries[h.tp] = to
	d.cleaner.changed = true
	d.mu.Unlock()
	err := d.writeCleaner()
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the directory is gone, and with it the log
	}
	return err
}

// SetCleaner applies new log.cleaner settings.
func (m *Manager) SetCleaner(cfg cleaner.Settings) { m.cleaner.Reconfigure(cfg) }

// CleanerStatuses lists the partitions that the cleaner has tried, in no order.
func (m *Manager) CleanerStatuses() []cleaner.Status { return m.cleaner.Statuses() }

// compacted lists the idle and whole logs whose cleanup.policy includes compact. One that awaits a backfill must keep its tombstones.
func (m *Manager) compacted() (all []cleaner.Partition) {
	for _, h := range m.logsIn(nil, nil) {
		if h.log.Config().Compact && !h.log.Rewriting() && h.log.Whole() && !h.log.LeftRemote() {
			all = append(all, cleanable{m, h})
		}
	}
	return all
}

// cleanable is a managedLog as a cleaner.Partition.
type cleanable struct {
	m *Manager
	h *managedLog
}

func (c cleanable) Log() cleaner.Log { return c.h.log }

func (c cleanable) FirstDirtyOffset() Offset { return c.h.dir.cleanedTo(c.h.tp) }

func (c cleanable) SetCleanedTo(o Offset) error { return c.m.setCleaned(c.h, o) }

func (c cleanable) Removed() bool { return c.m.Log(c.h.tp) != c.h.log }

func (c cleanable) ApplyRetention(ctx context.Context) {
	c.m.retention.withLimits(ctx, []*managedLog{c.h}, c.m.retention.applyTo)
}

func (c cleanable) FailDir(err error) { c.h.dir.fail(err) }

func (c cleanable) HighWatermark() Offset {
	c.m.refreshWatermark(c.h)
	hw, _ := watermark(c.h)
	return max(hw, 0)
}

// PaceLikeCleaner waits until n more bytes are within the I/O limit of the cleaner.
func (m *Manager) PaceLikeCleaner(ctx context.Context, n int) error { return m.cleaner.Pace(ctx, n) }
