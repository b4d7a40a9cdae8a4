package cleaner

import (
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/storage"
)

// A logView is the input of planClean.
type logView struct {
	checkpoint Offset // the cleaner's checkpoint, or -1
	start, end Offset
	stable     Offset // the last stable offset
	cfg        *storage.Config
	segments   []segmentView // ascending; the last is active
}

type segmentView struct {
	base  Offset
	bytes int64
	// largest is the segment's largest timestamp, and first that of its first batch. Each is 0 unless a config needs
	// it.
	largest, first int64
}

// A cleanPlan says what a cleaning would cover, and whether one is due.
type cleanPlan struct {
	First, Limit      Offset // the dirty section; Limit is the base offset of the first uncleanable segment
	Clean, Dirty      int64  // bytes before First, and from there up to Limit
	Ratio             float64
	Must              bool   // max.compaction.lag.ms has elapsed for a dirty segment
	CheckpointInvalid bool   // the cleaner's checkpoint does not fit the log
	Due               bool   // a cleaning should start now
	Why               string // why it is due, or is not
	// Bound is why nothing beyond Limit may be cleaned.
	Bound string
}

// planClean is a pure function of the log's state and the time.
func planClean(now int64, v logView) (p cleanPlan) {
	if !v.cfg.Compact {
		p.Why = "cleanup.policy is not compact"
		return p
	}
	active := v.segments[len(v.segments)-1]
	p.First = v.checkpoint
	if v.checkpoint < v.start || v.checkpoint > v.end {
		p.First = v.start
		p.CheckpointInvalid = v.checkpoint >= 0
	}
	p.Limit, p.Bound = active.base, fmt.Sprintf("the active segment begins at %d: it rolls on the next append once segment.ms or segment.bytes is reached", active.base)
	if v.stable < p.Limit {
		p.Limit, p.Bound = v.stable, fmt.Sprintf("the last stable offset is %d: a transaction is open, or later records are not fully replicated", v.stable)
	}
	floor := 0
	for i, s := range v.segments {
		if s.base <= p.First {
			floor = i
		}
	}
	if lag := v.cfg.MinCompactionLagMs; lag > 0 {
		for _, s := range v.segments[floor : len(v.segments)-1] {
			if s.largest > now-lag {
				if s.base < p.Limit {
					p.Limit, p.Bound = s.base, fmt.Sprintf("min.compaction.lag.ms %d has not elapsed for the segment at %d", lag, s.base)
				}
				break
			}
		}
	}
	p.Limit = max(p.Limit, p.First)
	for _, s := range v.segments { // whole segments only
		if s.base <= p.Limit {
			active = s
		}
	}
	limit := active.base
	for i, s := range v.segments {
		if s.base < p.First {
			p.Clean += s.bytes
		}
		if i >= floor && s.base < limit {
			p.Dirty += s.bytes
		}
	}
	p.Limit = max(limit, min(p.First, limit))
	if p.Clean+p.Dirty > 0 {
		p.Ratio = float64(p.Dirty) / float64(p.Clean+p.Dirty)
	}
	earliest := int64(math.MaxInt64)
	for _, s := range v.segments[floor : len(v.segments)-1] {
		if s.first > 0 {
			earliest = min(earliest, s.first)
		}
	}
	p.Must = earliest < now-max(v.cfg.MaxCompactionLagMs, 0)
	switch {
	case p.Dirty == 0 || p.Limit <= p.First:
		p.Why = "the cleanable section has no dirty records: " + p.Bound
	case p.Must:
		p.Due, p.Why = true, fmt.Sprintf("max.compaction.lag.ms %d has elapsed: the oldest dirty segment begins at timestamp %d", v.cfg.MaxCompactionLagMs, earliest)
	case p.Ratio > v.cfg.MinCleanableDirtyRatio:
		p.Due, p.Why = true, fmt.Sprintf("the dirty ratio %.3f is above min.cleanable.dirty.ratio %v", p.Ratio, v.cfg.MinCleanableDirtyRatio)
	default:
		p.Why = fmt.Sprintf("the dirty ratio %.3f is not above min.cleanable.dirty.ratio %v", p.Ratio, v.cfg.MinCleanableDirtyRatio)
	}
	return p
}

// viewOf collects what the log's configs need. It reads from disk only if max.compaction.lag.ms is set.
func viewOf(l Log, checkpoint, hw Offset) (v logView, err error) {
	segs := l.LogSegments()
	v = logView{checkpoint: checkpoint, start: l.StartOffset(), end: l.EndOffset(),
		stable: l.LastStableOffset(hw), cfg: new(l.Config())}
	v.segments = make([]segmentView, len(segs))
	for i, s := range segs {
		v.segments[i] = segmentView{base: s.BaseOffset(), bytes: s.Size()}
		if i == len(segs)-1 || !v.cfg.Compact || i+1 < len(segs) && segs[i+1].BaseOffset() <= checkpoint {
			continue
		}
		if v.cfg.MinCompactionLagMs > 0 {
			if v.segments[i].largest, err = s.LargestTimestamp(); err != nil {
				return v, err
			}
		}
		if v.cfg.MaxCompactionLagMs < math.MaxInt64 {
			if v.segments[i].first, err = s.FirstBatchTimestamp(); err != nil {
				return v, err
			}
		}
	}
	return v, nil
}
