package metadata

import "slices"

// Directory ids with a special meaning (KIP-858). The zero id means that the metadata is older than directory ids.
var (
	UnassignedDirectory = UUID{15: 1} // the broker has not reported its choice yet
	LostDirectory       = UUID{15: 2} // the replica is offline
)

// DirectoriesLevel is the first metadata.version, 3.7-IV2, that records directories.
const DirectoriesLevel = 17

// Directory is the id of the directory that holds a broker's replica, zero if it has none.
func (p *Partition) Directory(brokerID int32) UUID {
	if i := slices.Index(p.Replicas, brokerID); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return UUID{}
}

// NewlyAssigned reports whether the broker has yet to report a directory for its replica, and no election relies on its log.
func (p *Partition) NewlyAssigned(brokerID int32) bool {
	if p.Directory(brokerID) != UnassignedDirectory {
		return false
	}
	return !p.KnownComplete(brokerID) && !slices.Contains(p.LastKnownELR, brokerID) && !slices.Contains(p.LastISR().Members, brokerID)
}

// KnownComplete reports whether a broker's replica is in the ISR or the ELR.
func (p *Partition) KnownComplete(brokerID int32) bool {
	return slices.Contains(p.ISR, brokerID) || slices.Contains(p.ELR, brokerID)
}

// Active reports whether a broker may lead and join an ISR. b may be nil.
func (b *Broker) Active() bool { return b != nil && !b.Fenced && !b.InControlledShutdown }

// HasOnline reports whether the broker can serve a replica in that directory.
func (b *Broker) HasOnline(directory UUID) bool {
	if directory == LostDirectory {
		return false
	}
	return directory.IsReserved() || len(b.Directories) == 0 || slices.Contains(b.Directories, directory)
}

// Cordoned reports whether none of the broker's directories takes new replicas.
func (b *Broker) Cordoned() bool {
	return len(b.Directories) > 0 && !slices.ContainsFunc(b.Directories, func(id UUID) bool { return !slices.Contains(b.CordonedDirectories, id) })
}
