package txn

import "fmt"

// A State is the state of a transactional id. The numbers are those in the log.
type State int8

const (
	Empty          State = 0 // no transaction has begun since the last InitProducerId
	Ongoing        State = 1
	PrepareCommit  State = 2 // decided, markers are being written
	PrepareAbort   State = 3
	CompleteCommit State = 4
	CompleteAbort  State = 5
	dead           State = 6 // never written to the log, not by Kafka either
	epochFence     State = 7 // never written either
)

var stateNames = [...]string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence",
}

// String is the name that clients see.
func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return fmt.Sprintf("State(%d)", int8(s))
	}
	return stateNames[s]
}

// StateNamed finds a state by the name that clients give.
func StateNamed(name string) (State, bool) {
	for i, n := range stateNames {
		if n == name {
			return State(i), true
		}
	}
	return 0, false
}

// prepared reports whether the outcome is decided and its markers may still be missing.
func (s State) prepared() bool { return s == PrepareCommit || s == PrepareAbort }

// complete returns the state that follows a prepared state.
func (s State) complete() State {
	if s == PrepareCommit {
		return CompleteCommit
	}
	return CompleteAbort
}

// idle reports whether a transactional id in this state may expire.
func (s State) idle() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }
