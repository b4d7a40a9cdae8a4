package offsets

import (
	"cmp"
	"math"
	"time"
)

// A Rhythm has the last two pauses between a group's commits for a topic, whether or not those changed an offset.
// Both are 0 before the second commit. A replay finds them again, unless compaction has removed the commits.
type Rhythm struct{ Shorter, Longer time.Duration }

// commitTimes is the compact form of a Rhythm.
type commitTimes struct {
	lastMs  int64
	seconds [2]int32 // the last pause first; 0: unknown
}

// note counts the commits of one second as one, since members and partitions commit separately.
func (r *commitTimes) note(commitMs int64) {
	pause := (commitMs - r.lastMs) / 1000
	if pause < 1 {
		return
	}
	if r.lastMs != 0 {
		r.seconds = [2]int32{int32(min(pause, math.MaxInt32)), r.seconds[0]}
	}
	r.lastMs = commitMs
}

func (r *commitTimes) rhythm() Rhythm {
	last, before := r.seconds[0], cmp.Or(r.seconds[1], r.seconds[0])
	return Rhythm{time.Duration(min(last, before)) * time.Second, time.Duration(max(last, before)) * time.Second}
}
