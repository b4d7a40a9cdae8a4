package findings

import (
	"fmt"
	"time"
)

const (
	// PauseMin is the shortest standstill that counts.
	PauseMin = 500 * time.Millisecond
	// A node is reported for pausesMin of them in pausesSpan. A snapshot or a migration of its machine causes fewer.
	pausesMin, pausesSpan = 5, time.Minute
)

// A Pause is a time in which a node's process did not run. It may have been longer than Length.
type Pause struct {
	Ended  time.Time
	Length time.Duration
}

// IsRecent reports whether the pause still counts.
func (p Pause) IsRecent(now time.Time) bool { return now.Sub(p.Ended) < pausesSpan }

// Pauses reports a node that keeps standing still, each time too briefly to be fenced.
func Pauses(node int32, all []Pause, now time.Time) []Finding {
	var count int
	var longest time.Duration
	for _, p := range all {
		if p.IsRecent(now) {
			count, longest = count+1, max(longest, p.Length)
		}
	}
	if count < pausesMin {
		return nil
	}
	text := fmt.Sprintf("node %d has stood still %d times in the last minute, once for at least %.1f s, and its writes wait meanwhile",
		node, count, longest.Seconds())
	const fix = "check its CPU limit, and whether its host swaps, is overcommitted, or freezes it for snapshots"
	return []Finding{New(false, SlowWrites, text, fix).OnNode(node)}
}
