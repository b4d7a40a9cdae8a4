package scrub

import "time"

const (
	retryPauseMin = tick / 2
	retryPauseMax = time.Minute
	// salvageAfter is how long a leader tries to get exact copies before it makes do with less. By then a whole replica that is running
	// has joined the ISR, and leads in its place.
	salvageAfter = 10 * time.Second
)

// A schedule says when a repair is tried. keeps I3
type schedule struct {
	found   time.Time
	due     time.Time
	pause   time.Duration // 0 before the first failure
	triedIn int32         // an ISREpoch: a new leader or ISR ends the pause
}

func (s *schedule) salvageAt() time.Time { return s.found.Add(salvageAfter) }

func (s *schedule) isDue(now time.Time, isrEpoch int32) bool {
	return isrEpoch != s.triedIn || !now.Before(s.due)
}

// failed sets the time of the next attempt. The pause grows only while the partition stays as it is: when a cluster starts, that can
// change ten times in a few milliseconds, and each change causes an attempt.
func (s *schedule) failed(now time.Time, isrEpoch int32) {
	if isrEpoch != s.triedIn {
		s.pause = 0
	}
	s.pause = min(max(2*s.pause, retryPauseMin), retryPauseMax)
	s.due, s.triedIn = now.Add(s.pause), isrEpoch
	if salvage := s.salvageAt(); now.Before(salvage) && salvage.Before(s.due) {
		s.due, s.pause = salvage, retryPauseMin // a follower can copy the result of its leader soon after
	}
}
