package patterns

import "time"

const (
	// timeMax is what the matches of a Clock may take together. Go's engine needs that for tens of megabytes.
	timeMax = 4 * time.Second
	// workPerRead is a few milliseconds of Go's engine at worst, in characters times instructions.
	workPerRead = 1 << 20
	// workFree is done however long it takes, so that a lack of CPU time refuses no ordinary record, such as 16 MiB of base64.
	workFree = 768 * workPerRead
)

// A Clock bounds the matches for one record. The engines do not count their steps, so it measures time. Its zero value is ready.
type Clock struct {
	work    int // since the last read
	allWork int64
	last    time.Time
	used    time.Duration
}

// spend reports whether there is time for some work of Go's engine.
func (c *Clock) spend(work int) bool {
	c.allWork += int64(work)
	if c.work += work; c.work >= workPerRead {
		c.read()
	}
	return c.used < timeMax || c.allWork < workFree
}

// read reports whether time is left. An interval counts at most as much as one match can take, and the rest was a stall. keeps I3
func (c *Clock) read() bool {
	now := time.Now()
	if !c.last.IsZero() {
		c.used += min(now.Sub(c.last), backtrackTime)
	}
	c.work, c.last = 0, now
	return c.used < timeMax
}
