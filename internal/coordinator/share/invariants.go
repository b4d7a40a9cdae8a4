package share

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/invariants"
)

// checkUpdate checks the state that a Read or a Write leads to.
func checkUpdate(key Key, before, after State) {
	next := after.StartOffset
	for _, b := range after.Batches {
		invariants.Check(next <= b.FirstOffset && b.FirstOffset <= b.LastOffset,
			"share I2: %s starts at %d and has %v", key, after.StartOffset, after.Batches)
		next = b.LastOffset + 1
	}
	invariants.Check(after.StartOffset >= before.StartOffset,
		"share I3: the start of %s goes back from %d to %d", key, before.StartOffset, after.StartOffset)
	ended := func(b Batch) bool { return b.DeliveryState >= Acknowledged }
	for _, was := range before.Batches {
		reopened := ended(was) && slices.ContainsFunc(after.Batches, func(is Batch) bool {
			return !ended(is) && is.FirstOffset <= was.LastOffset && was.FirstOffset <= is.LastOffset
		})
		invariants.Check(!reopened, "share I3: in %s, offsets of %v are available again", key, was)
	}
	invariants.Check(after.LeaderEpoch >= before.LeaderEpoch,
		"share I4: the leader epoch of %s goes back from %d to %d", key, before.LeaderEpoch, after.LeaderEpoch)
}

// checkEntry runs after a decision. before is the entry as it was printed before it.
func (s *Shard) checkEntry(key Key, before string) {
	e := s.entries[key]
	invariants.Check(e != nil && fmt.Sprint(*e) == before, "share I1: %s changed without a record, from %s to %v", key, before, e)
	invariants.Check(!e.partial, "share I5: the log has lost the snapshot of %s", key)
}
