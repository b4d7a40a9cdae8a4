package replica

import "github.com/quire-log/quire/internal/metadata"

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
func (m *Manager) foundUnused(p *Partition, meta *metadata.Partition) bool {
	sameDisk := m.image.Load().MetadataVersion() >= metadata.DirectoriesLevel && m.directoryOnline(meta)
	return sameDisk && m.o.Logs.Unused(p.tp)
}
