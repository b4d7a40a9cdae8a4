package replica

import (
	"fmt"

	"github.com/quire-log/quire/internal/storage"
)

// The cleaner keeps tombstones and markers only for assigned replicas. A broker that misses the move of a partition off it and
// back still has its old log, and would never fetch those that expired in between. The controller leaves the directory of an added
// replica unassigned. The broker empties a compacted log before it fetches or reports its directory, so it does that only once (I10).

// mayPredateAssignment reports whether the log may be a compacted one of an earlier assignment, on which no election relies.
func (p *Partition) mayPredateAssignment(s *state) bool {
	return s.meta.NewlyAssigned(p.nodeID) && p.m.o.ConfigFor(p.m.image.Load(), p.tp.Topic).Compact
}

// emptyStale empties a stale log once another replica leads. Until then it may be the best copy that is left.
// This broker has not fetched in the current leader epoch, so the leader cannot be adding it to the ISR. mu is held. keeps I10
func (p *Partition) emptyStale(s *state, log *storage.Log) error {
	if end := log.EndOffset(); end > log.StartOffset() {
		if s.leader < 0 {
			return nil
		}
		p.m.o.Log.Info("copying a compacted partition again: it was assigned to this broker anew, and the old log may lack tombstones",
			"partition", p.tp.String(), "end", end)
		p.highWatermark.Store(0)
		if err := p.m.o.Logs.TruncateFullyAndStartAt(p.tp, 0); err != nil {
			return fmt.Errorf("emptying the log of an earlier assignment: %w", err)
		}
	}
	s.stale = false
	return nil
}
