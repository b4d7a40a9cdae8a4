package rig

import (
	"testing"
	"time"
)

func TestLongestGapIsThatOfTheWorstPartition(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	steady := []time.Time{at(0), at(9), at(11), at(13), at(15), at(30)}
	for _, c := range []struct {
		other    []time.Time
		gap      time.Duration
		toTheEnd bool
	}{
		{steady, 2 * time.Second, false},
		{[]time.Time{at(9), at(14)}, 5 * time.Second, false},
		{[]time.Time{at(2), at(14)}, 5 * time.Second, false},
		{[]time.Time{at(9), at(20)}, 6 * time.Second, true},
		{nil, 6 * time.Second, true},
	} {
		history := History{times: [][]time.Time{steady, c.other}}
		if gap, toTheEnd := history.LongestGap(at(9), at(15)); gap != c.gap || toTheEnd != c.toTheEnd {
			t.Errorf("%v: got %v and %t, want %v and %t", c.other, gap, toTheEnd, c.gap, c.toTheEnd)
		}
	}
}
