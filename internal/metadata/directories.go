package metadata

import (
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
)

// DirectoriesLevel is the first metadata.version, 3.7-IV2, that records directories.
const DirectoriesLevel = 17

// CordonLevel is the first metadata.version, 4.3-IV0, at which a broker reports its cordoned log directories.
const CordonLevel = 30

// Directory is the id of the directory that holds a broker's replica, zero if it has none.
func (p *Partition) Directory(brokerID int32) kmeta.UUID {
	if i := slices.Index(p.Replicas, brokerID); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return kmeta.UUID{}
}

// KnownComplete reports whether a broker's replica is in the ISR or the ELR.
func (p *Partition) KnownComplete(brokerID int32) bool {
	return slices.Contains(p.ISR, brokerID) || slices.Contains(p.ELR, brokerID)
}

// Active reports whether a broker may lead and join an ISR. b may be nil.
func (b *Broker) Active() bool { return b != nil && !b.Fenced && !b.InControlledShutdown }

// HasOnline reports whether the broker can serve a replica in that directory.
func (b *Broker) HasOnline(directory kmeta.UUID) bool {
	if directory == kmeta.LostDirectory {
		return false
	}
	return directory.IsReserved() || len(b.Directories) == 0 || slices.Contains(b.Directories, directory)
}

// Cordoned reports whether none of the broker's directories takes new replicas.
func (b *Broker) Cordoned() bool {
	return len(b.Directories) > 0 && !slices.ContainsFunc(b.Directories, func(id kmeta.UUID) bool {
		return !slices.Contains(b.CordonedDirectories, id)
	})
}
