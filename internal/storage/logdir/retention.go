package logdir

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage/cleaner"
)

// A retention deletes the segments that the logs no longer keep: by each topic's settings, and by retention.disk.percent.
type retention struct {
	dirs    *dirSet
	logs    *logTable
	cleaner *cleaner.Cleaner // a log that it is compacting keeps its segments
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
	all := r.logs.logsIn(nil, nil)
	r.withLimits(ctx, all, r.applyTo)
	for _, h := range all {
		if ctx.Err() != nil {
			return
		}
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

// withLimits calls expire for each log, and has all their proposals committed together. It then deletes the segments of the logs whose
// start has moved.
func (r *retention) withLimits(ctx context.Context, logs []*managedLog, expire func(*managedLog)) {
	starts := make([]Offset, len(logs))
	for i, h := range logs {
		if ctx.Err() != nil {
			return
		}
		starts[i] = h.log.StartOffset()
		expire(h)
	}
	if !r.commit(ctx) {
		return
	}
	for i, h := range logs {
		if h.log.StartOffset() > starts[i] {
			r.deleteSegments(h)
		}
	}
	r.commit(ctx) // more may have expired meanwhile, and no proposal may wait for a later config
}

// commit reports whether proposals may have been applied.
func (r *retention) commit(ctx context.Context) bool {
	limits := r.dirs.owner.Load().Limits
	if limits == nil {
		return false
	}
	if err := limits.CommitLimits(ctx); err != nil && ctx.Err() == nil {
		r.log.Warn("retention waits, because the controller has not stored the new log start offsets", "error", err)
	}
	return true
}

// applyTo applies retention to one log.
func (r *retention) applyTo(h *managedLog) {
	r.refreshWatermark(h)
	hw, ok := watermark(h)
	if !ok || h.log.Err() != nil {
		return
	}
	if err := h.log.ExpireRecords(hw); err != nil {
		r.log.Error("could not apply retention.exact", "partition", h.tp.String(), "error", err)
	}
	r.deleteSegments(h)
}

// deleteSegments deletes the segments that a log no longer keeps. One that is being compacted keeps them until that is done.
func (r *retention) deleteSegments(h *managedLog) {
	hw, ok := watermark(h)
	if !ok || h.log.Err() != nil || r.cleaner.Busy(h.tp) {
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
func (r *retention) overrideFloors(ctx context.Context) {
	r.dirs.reportLow(ctx) // the answer says whether other replicas have space
	for _, d := range r.dirs.dirs {
		if d.offline() == nil && d.disk.low.Load() {
			hasNoFloor := func(h *managedLog) bool { return h.log.Config().Floor == nil }
			r.withLimits(ctx, slices.DeleteFunc(r.logs.logsIn(d, nil), hasNoFloor), r.applyTo)
		}
	}
}
