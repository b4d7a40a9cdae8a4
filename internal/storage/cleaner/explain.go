package cleaner

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
)

// A Report says why the cleaner cleans a partition, or does not.
type Report struct {
	Partition       string  `json:"partition"`
	Due             bool    `json:"due"`
	Says            string  `json:"says"`
	Bound           string  `json:"bound,omitempty"` // why nothing beyond Limit is cleaned
	Running         bool    `json:"running"`
	FirstDirty      Offset  `json:"firstDirtyOffset"`
	Limit           Offset  `json:"firstUncleanableOffset"`
	CleanBytes      int64   `json:"cleanBytes"`
	DirtyBytes      int64   `json:"dirtyBytes"`
	DirtyRatio      float64 `json:"dirtyRatio"`
	LastEnd         int64   `json:"lastEnd"` // in ms; 0 if there was no cleaning since the start
	LastTookMs      int64   `json:"lastTookMs"`
	LastDid         string  `json:"lastDid,omitempty"`
	Failures        int     `json:"failures"`
	Error           string  `json:"error,omitempty"`
	RetryAt         int64   `json:"retryAt,omitempty"`
	TombstonesUntil string  `json:"tombstones"`
}

// Explain says why a partition is cleaned or not.
func (c *Cleaner) Explain(h Partition) (*Report, error) {
	tp := h.Log().Partition()
	p, err := planFor(h)
	if err != nil {
		return nil, err
	}
	cfg := h.Log().Config()
	r := &Report{Partition: tp.String(), Due: p.Due, Says: p.Why, Bound: p.Bound, FirstDirty: p.First, Limit: p.Limit,
		CleanBytes: p.Clean, DirtyBytes: p.Dirty, DirtyRatio: p.Ratio}
	r.TombstonesUntil = fmt.Sprintf("%s after the first compaction that retains them (delete.retention.ms)", units.FormatAge(cfg.DeleteRetentionMs))
	c.mu.Lock()
	defer c.mu.Unlock()
	r.Running = c.running[tp] != nil
	if c.cfg.Threads == 0 && cfg.Compact {
		r.Due, r.Says = false, "the cleaner is off (log.cleaner.enable, log.cleaner.threads)"
	}
	if s := c.status[tp]; s != nil && s.Log == h.Log() {
		if !s.LastEnd.IsZero() {
			r.LastEnd, r.LastTookMs, r.LastDid = s.LastEnd.UnixMilli(), s.Took.Milliseconds(), s.Last.String()
		}
		r.Failures = s.Failures
		if s.Err != nil {
			r.Error, r.RetryAt = s.Err.Error(), s.RetryAt.UnixMilli()
		}
	}
	return r, nil
}
