package liveness

import (
	"slices"
	"time"
)

// A long round trip is either distance, which excuses slow fetches, or the queue of a link that is too slow for its load.
// Distance is a floor that most checks come close to. A queue keeps growing and shrinking.

const (
	// roundTripsKept span a minute, in which a queue is nearly empty at least once.
	roundTripsKept = 150
	// A longer route shows in the latest checks. The fewest of them take less time than a verdict.
	routeChecksMin, routeChecksMax = 3, 12
	// A step above routeStepMax is more likely a queue, so it needs the most checks.
	routeStepMax = 120 * time.Millisecond
	// jitterWeight is how many times their jitter is subtracted from the quickest of those checks. That leaves little of a queue.
	jitterWeight = 6
)

// roundTrips are the times of a link's checks, the oldest first.
type roundTrips []time.Duration

func (r roundTrips) with(took time.Duration) roundTrips {
	return append(r[max(len(r)+1-roundTripsKept, 0):], took)
}

// distance returns the part of the round trip that no queue explains. There must have been a check.
func (r roundTrips) distance() time.Duration {
	shortest := slices.Min(r)
	distance := shortest
	for count := routeChecksMin; count <= min(routeChecksMax, len(r)); count++ {
		latest := slices.Sorted(slices.Values(r[len(r)-count:]))
		quickest, typical := latest[0], latest[max(count/2, routeChecksMin-1)]
		if quickest-shortest <= routeStepMax || count == routeChecksMax {
			distance = max(distance, quickest-jitterWeight*(typical-quickest))
		}
	}
	return distance
}
