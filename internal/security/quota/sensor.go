package quota

import (
	"math"
	"slices"
	"time"
)

// Windows are the samples that a rate is measured over.
type Windows struct {
	Count int
	Size  time.Duration
}

func (w Windows) seconds(count int) float64 { return float64(count) * w.Size.Seconds() }

// A sensor is one client's usage of one quota.
type sensor struct {
	samples   []sample  // oldest first
	tokens    float64   // for Mutations, as of used
	paidAt    time.Time // for Fetch, when a large response is paid for
	used      time.Time
	throttled time.Duration // in total
}

type sample struct {
	start, last time.Time
	sum         float64
}

// record adds to the usage, and returns how long the client must pause for its rate to fall to the limit.
func (s *sensor) record(w Windows, limit, value float64, now time.Time) time.Duration {
	s.samples = slices.DeleteFunc(s.samples, func(x sample) bool { return now.Sub(x.last).Seconds() >= w.seconds(w.Count) })
	if n := len(s.samples); n == 0 || now.Sub(s.samples[n-1].start) >= w.Size {
		s.samples = append(s.samples, sample{start: now})
	}
	current := &s.samples[len(s.samples)-1]
	current.sum, current.last = current.sum+value, now

	sum, elapsed := 0.0, now.Sub(s.samples[0].start)
	for _, x := range s.samples {
		sum += x.sum
	}
	missing := max(0, w.Count-1-int(elapsed/w.Size)) // a new client is measured as if it had been idle before
	return throttleTime(sum/limit - elapsed.Seconds() - w.seconds(missing))
}

// take removes tokens from the bucket, and returns the time until it is out of debt. If strict, a bucket that is already
// in debt gives nothing, and going into debt is free.
func (s *sensor) take(w Windows, limit, tokens float64, strict bool, now time.Time) time.Duration {
	s.tokens = min(s.tokens+limit*max(0, now.Sub(s.used).Seconds()), limit*w.seconds(w.Count))
	if !strict {
		s.tokens -= tokens
	}
	wait := throttleTime(-s.tokens / limit)
	if strict && wait == 0 {
		s.tokens -= tokens
	}
	return wait
}

// throttleTime rounds to the whole milliseconds that a response can hold.
func throttleTime(seconds float64) time.Duration {
	if !(seconds > 0) {
		return 0
	}
	return time.Duration(min(math.Round(seconds*1000), math.MaxInt32)) * time.Millisecond
}
