package logdir

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/guard"
)

// When the logs of a directory exceed retention.disk.percent of its volume, their oldest closed segments are deleted,
// across all topics, until they fit. This affects only logs whose cleanup.policy includes delete, and only segments
// below the high watermark.

// SetDiskPercent sets retention.disk.percent. 0 means no limit.
func (m *Manager) SetDiskPercent(percent float64) {
	m.retention.diskPercent.Store(math.Float64bits(percent))
}

// A deletionCandidate is a segment that retention.disk.percent may delete.
type deletionCandidate struct {
	h     *managedLog
	bytes int64
	time  int64 // its largest timestamp, or that of an earlier segment if larger
}

// enforceDiskPercent deletes segments in each directory that exceeds the limit. It reads no segment unless the limit is
// exceeded.
func (r *retention) enforceDiskPercent(ctx context.Context) {
	percent := math.Float64frombits(r.diskPercent.Load())
	if percent <= 0 {
		return
	}
	for _, d := range r.dirs.dirs {
		if d.offline() != nil || ctx.Err() != nil {
			continue
		}
		usage, err := d.usage()
		if err == nil {
			err = d.checkMounted() // not every system tells its volumes apart
		}
		if err != nil {
			r.log.Warn("retention.disk.percent does not apply to a directory whose volume cannot be measured",
				"directory", d.path, "error", err)
			continue
		}
		if !usage.Known() {
			r.log.Warn("retention.disk.percent does not apply to a directory whose volume reports no size", "directory", d.path)
			continue
		}
		held := r.logs.logsIn(d, nil)
		over := -int64(float64(usage.Total) / 100 * percent)
		for _, h := range held {
			over += h.log.Size()
		}
		if over <= 0 {
			continue
		}
		chosen := r.chooseOldest(held, over)
		if len(chosen) > 0 {
			guard.DiskPercent.LogSometimes(r.log, slog.LevelInfo, "retention.disk.percent is exceeded: deleting the oldest segments",
				"directory", d.path, "partitions", len(chosen))
		}
		r.withLimits(ctx, slices.Collect(maps.Keys(chosen)), func(h *managedLog) {
			hw, _ := watermark(h)
			if _, err := h.log.DeleteOldestSegments(hw, chosen[h]); err != nil {
				r.log.Error("could not delete old segments", "partition", h.tp.String(), "error", err)
			}
		})
	}
}

// chooseOldest picks the oldest segments that add up to bytes, or all candidates. It returns how many to delete from
// each log.
func (r *retention) chooseOldest(held []*managedLog, bytes int64) map[*managedLog]int {
	var all []deletionCandidate
	for _, h := range held {
		hw, ok := watermark(h)
		if !ok || h.log.Err() != nil || !h.log.Config().Delete || r.cleaner.Busy(h.tp) {
			continue
		}
		if h.log.Tiered() {
			hw = min(hw, h.log.RemoteConfirmedEnd())
		}
		segs := h.log.LogSegments()
		newest := int64(math.MinInt64)
		for i, s := range segs[:len(segs)-1] {
			if segs[i+1].BaseOffset() > hw {
				break
			}
			ms, err := s.LargestTimestamp()
			if err != nil {
				break
			}
			// A segment is never deleted before an earlier one of its log, whatever its timestamp.
			newest = max(newest, ms)
			all = append(all, deletionCandidate{h, s.Size(), newest})
		}
	}
	slices.SortStableFunc(all, func(a, b deletionCandidate) int { return cmp.Compare(a.time, b.time) })
	chosen := map[*managedLog]int{}
	for _, s := range all {
		if bytes <= 0 {
			break
		}
		chosen[s.h]++
		bytes -= s.bytes
	}
	return chosen
}
