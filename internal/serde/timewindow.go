package serde

import "math"

// A Window is the timestamps from From up to Until, which is excluded. Both are in ms since 1970.
//
// Timestamps need not rise with offsets. So a reader of a window may begin at the first record that is not older than From,
// but must test each record, and read to the end of the log.
type Window struct {
	From  int64 `json:"from"`
	Until int64 `json:"until"`
}

// AllTime is the window without a beginning and an end.
var AllTime = Window{From: math.MinInt64, Until: math.MaxInt64}

// Contains reports whether a timestamp is in the window. A record without one, which has -1, is older than all others.
func (w Window) Contains(timestamp int64) bool {
	return timestamp >= w.From && (timestamp < w.Until || w.Until == AllTime.Until)
}
