package liveness

import (
	"slices"
	"testing"
	"time"
)

// The series that begin with a quick check were recorded on real links under load.
func TestDistanceIsToldFromAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		checks      []int
		least, most int
	}{
		"a distant broker":            {[]int{80}, 80, 80},
		"a queue on its way":          {[]int{80, 150, 210, 130, 190, 240, 170}, 80, 80},
		"a longer route":              {[]int{3, 3, 81, 83, 84}, 50, 81},
		"a longer route, and hiccups": {[]int{2, 0, 83, 83, 84, 102, 89, 81, 81, 85}, 50, 81},
		"a shorter route":             {[]int{80, 80, 80, 1}, 1, 1},
		"a new short queue":           {[]int{1, 69, 50, 52, 60}, 0, 5},
		"a new queue that is even":    {[]int{1, 164, 165, 165}, 0, 5},
		"a much longer route":         {slices.Concat([]int{1}, slices.Repeat([]int{200}, routeChecksMax)), 200, 200},
		"a minute on an uneven route": {slices.Concat([]int{1}, slices.Repeat([]int{80, 120, 160}, roundTripsKept/3)), 80, 80},
	} {
		var took roundTrips
		for _, ms := range c.checks {
			took = took.with(time.Duration(ms) * time.Millisecond)
		}
		if got := int(took.distance().Milliseconds()); got < c.least || got > c.most {
			t.Errorf("%s: %d ms, want %d to %d", name, got, c.least, c.most)
		}
	}
}

// The checks are from links that were slower than their load. The judge adds symptoms up, so the wrong results only delay a verdict.
func TestALastingQueueIsMostlyNotTakenForDistance(t *testing.T) {
	for _, checks := range [][]int{
		{1, 69, 50, 52, 60, 61, 59, 57, 70, 59, 67, 55, 70, 67, 53, 66, 61, 57, 60, 61, 52, 55, 49, 61, 60, 74, 68, 66, 52, 336, 58},
		{2, 140, 124, 38, 37, 138, 103, 169, 21, 135, 151, 160, 173, 189, 147, 151, 163, 174, 153, 192, 161, 173, 170, 144, 177, 179},
	} {
		var took roundTrips
		var wrong int
		for _, ms := range checks {
			if took = took.with(time.Duration(ms) * time.Millisecond); took.distance() > 20*time.Millisecond {
				wrong++
			}
		}
		if wrong > len(checks)/2 {
			t.Errorf("%d of %v look like distance", wrong, checks)
		}
	}
}
