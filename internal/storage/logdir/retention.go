package logdir

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/cleaner"
)

// A retention deletes the segments that the logs no longer keep: by each topic's settings, and by retention.disk.percent.
type retention struct {
	dirs    *dirSet
	logs    *logTable
	cleaner *cleaner.Cleaner // a log that it is compacting keeps its segments
	fs      vfs.FS
	log     *slog.Logger
	// refreshWatermark updates a log's high watermark, above which nothing is deleted.
	refreshWatermark func(*managedLog)
	openDeferred     func(context.Context) // see Manager.Defer; may be nil

	diskPercent atomic.Uint64 // the bits of a float64
}

// apply runs the retention check on every log whose high watermark is known.
func (r *retention) apply(ctx context.Context) {
	if r.openDeferred != nil {
		r.openDeferred(ctx)
	}
	unsaved, expired := map[*dataDir]bool{}, map[*dataDir][]TopicPartition{}
	for _, h := range r.logs.logsIn(nil, nil) {
		if ctx.Err() != nil {
			return
		}
		r.applyTo(h)
		if h.expired.Swap(false) {
			expired[h.dir] = append(expired[h.dir], h.tp)
		}
		if h.log.ExactRetention() && h.dir.offline() == nil {
			unsaved[h.dir] = true
		}
	}
	r.enforceDiskPercent(ctx)
	for d := range unsaved { // or a crash would make expired records readable again
		if err := r.logs.writeLogStarts(d); err != nil {
			r.log.Error("checkpoint write failed", "directory", d.path, "error", err)
		}
		if err := d.purgeJournal(expired[d]...); err != nil {
			r.log.Error("could not apply retention.exact", "directory", d.path, "error", err)
		}
	}
}

// applyTo applies retention to one log. A log that is being compacted keeps its segments until that is done.
func (r *retention) applyTo(h *managedLog) {
	r.refreshWatermark(h)
	hw, ok := watermark(h)
	if !ok || h.log.Err() != nil {
		return
	}
	if err := h.log.ExpireRecords(hw); err != nil {
		r.log.Error("could not apply retention.exact", "partition", h.tp.String(), "error", err)
	}
	if r.cleaner.Busy(h.tp) {
		return
	}
	// A tiered log's segments do not show its start offset. With an old checkpoint, deleting segments that have no copy
	// would leave a gap.
	if h.log.Tiered() && h.dir.savedStart(h) < h.log.StartOffset() {
		if err := r.logs.writeLogStarts(h.dir); err != nil { // go on: a full disk needs the deletion
			r.log.Error("checkpoint write failed", "directory", h.dir.path, "error", err)
		}
	}
	deleted, err := h.log.DeleteOldSegments(hw)
	if err != nil {
		r.log.Error("could not delete old segments", "partition", h.tp.String(), "error", err)
	}
	if deleted > 0 && h.log.ExactRetention() {
		h.expired.Store(true)
	}
}

// overrideFloors applies retention to the logs with a floor if their disk is low, since the next check may come too late.
func (r *retention) overrideFloors(d *dataDir) {
	if !d.disk.low.Load() {
		return
	}
	for _, h := range r.logs.logsIn(d, nil) {
		if h.log.Config().Floor != nil {
			r.applyTo(h)
		}
	}
}
