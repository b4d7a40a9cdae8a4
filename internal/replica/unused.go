package replica

import (
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A crash during a topic's creation leaves members of the ISR without a log. They have lost nothing, and say so in the election.

// markUsed stores that the partitions have logs, before those can take a record.
func (m *Manager) markUsed(partitions []*Partition) {
	var names []TopicPartition
	for _, p := range partitions {
		names = append(names, p.tp)
	}
	if err := m.o.Logs.MarkUsed(names); err != nil {
		m.o.Log.Warn("cannot add new logs to the checkpoint of high watermarks; its next write adds them", "error", err)
	}
}

// foundUnused reports whether the last run ended before the replica could take a record. A replaced disk cannot know that.
// A disk from before the creation says so wrongly, and so an election believes no such replica alone.
func (m *Manager) foundUnused(p *Partition, meta *metadata.Partition) bool {
	return m.knownOnSameDisk(meta) && m.o.Logs.Unused(p.tp)
}

// creationWasInterrupted reports whether the last run knew of an only replica, and did not get to use its log. A disk that was
// rolled back to before the assignment has no such log either, but its metadata lacks the replica too.
func (m *Manager) creationWasInterrupted(p *Partition) bool {
	if m.o.ImageOfLastRun == nil {
		return false
	}
	t, n := m.o.ImageOfLastRun.TopicByID(p.id), int(p.tp.Partition)
	wasAssigned := t != nil && n < len(t.Partitions) && slices.Contains(t.Partitions[n].Replicas, p.nodeID)
	return wasAssigned && m.o.Logs.Unused(p.tp)
}
