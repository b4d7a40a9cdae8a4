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
	rate
	tokens    float64   // for Mutations, as of used
	debt      fetchDebt // for Fetch
	used      time.Time
	throttled time.Duration // in total
	held      backlog
}

// A rate is usage that is measured over Windows.
type rate struct {
	samples []sample // oldest first
}

type sample struct {
	start, last time.Time
	sum         float64
}

// record adds to the usage, and returns how long the client must pause for its rate to fall to the limit.
func (r *rate) record(w Windows, limit, value float64, now time.Time) time.Duration {
	r.samples = slices.DeleteFunc(r.samples, func(x sample) bool { return now.Sub(x.last).Seconds() >= w.seconds(w.Count) })
	if n := len(r.samples); n == 0 || now.Sub(r.samples[n-1].start) >= w.Size {
		r.samples = append(r.samples, sample{start: now})
	}
	current := &r.samples[len(r.samples)-1]
	current.sum, current.last = current.sum+value, now

	sum, elapsed := 0.0, now.Sub(r.samples[0].start)
	for _, x := range r.samples {
		sum += x.sum
	}
	missing := max(0, w.Count-1-int(elapsed/w.Size)) // a new client is measured as if it had been idle before
	return throttleTime(sum/limit - elapsed.Seconds() - w.seconds(missing))
}

// admit is record for usage that is refused, and so not counted, if the client must pause.
func (r *rate) admit(w Windows, limit, value float64, now time.Time) time.Duration {
	wait := r.record(w, limit, value, now)
	if wait > 0 {
		r.record(w, limit, -value, now)
	}
	return wait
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
