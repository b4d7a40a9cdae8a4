package quorum

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A VoterSet is the voters in effect, from the log or from the configuration. It is immutable.
type VoterSet struct {
	KRaftVersion int16
	Members      []kmeta.QuorumVoter

	listener string
	source   *metalog.Voters
}

func (q *Quorum) currentVoters() *VoterSet {
	source := q.log.Voters()
	v := &VoterSet{KRaftVersion: source.KRaftVersion, Members: source.Members, listener: q.o.Listener, source: source}
	if len(v.Members) == 0 {
		v.Members = q.o.StaticVoters
	}
	return v
}

// IDs are the node ids in ascending order.
func (v *VoterSet) IDs() (ids []int32) {
	for _, m := range v.Members {
		ids = append(ids, m.VoterID)
	}
	slices.Sort(ids)
	return ids
}

// Address returns the address of a voter, or "" if it is unknown.
func (v *VoterSet) Address(id int32) string {
	m, _ := v.find(id)
	return endpointAddress(m.Endpoints, v.listener)
}

// endpointAddress returns the address of the endpoint for a listener, or of the first endpoint if there is none for it.
func endpointAddress(endpoints []kmeta.VoterEndpoint, listener string) string {
	if len(endpoints) == 0 {
		return ""
	}
	i := slices.IndexFunc(endpoints, func(e kmeta.VoterEndpoint) bool { return strings.EqualFold(e.Name, listener) })
	e := endpoints[max(i, 0)]
	return peer.Address(e.Host, e.Port)
}

func (v *VoterSet) find(id int32) (kmeta.QuorumVoter, bool) {
	for _, m := range v.Members {
		if m.VoterID == id {
			return m, true
		}
	}
	return kmeta.QuorumVoter{}, false
}

// has reports whether a replica is a voter. keeps I5
func (v *VoterSet) has(key replicaKey) bool {
	m, ok := v.find(key.id)
	return ok && (m.VoterDirectoryID == kmeta.UUID{} || m.VoterDirectoryID == key.directory)
}

func (v *VoterSet) String() string {
	var keys []string
	for _, m := range v.Members {
		keys = append(keys, replicaKey{m.VoterID, m.VoterDirectoryID}.String())
	}
	return "[" + strings.Join(keys, ", ") + "]"
}

// A replicaKey identifies a replica of the metadata log by its node id and its directory id.
type replicaKey struct {
	id        int32
	directory kmeta.UUID
}

func (k replicaKey) String() string {
	return fmt.Sprintf("ReplicaKey(id=%d, directoryId=%s)", k.id, k.directory)
}

func (q *Quorum) self() replicaKey { return replicaKey{q.o.NodeID, q.o.DirectoryID} }

func (q *Quorum) votesIn(v *VoterSet) bool { return q.o.Controller && v.has(q.self()) }

func (q *Quorum) soleIn(v *VoterSet) bool { return len(v.Members) == 1 && q.votesIn(v) }

// sole reports whether this node is the only voter. Unlike Sole, it requires that mu is held.
func (q *Quorum) sole() bool { return q.soleIn(q.voters) }

// Sole reports whether this node is the only voter.
func (q *Quorum) Sole() bool { return q.soleIn(q.status.Load().Voters) }

// raftID and nodeID convert between node ids and raft's ids, which are one higher. Raft reserves id 0, but 0 is a valid node id.
func raftID(id int32) uint64 { return uint64(int64(id) + 1) }
func nodeID(id uint64) int32 { return int32(int64(id) - 1) }
