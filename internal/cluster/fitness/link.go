package fitness

import (
	"cmp"
	"slices"
	"time"
)

// A State is what a broker sees of its requests to another one. If several states apply, the link has the highest.
type State int8

const (
	Prompt    State = iota
	Silent          // a fetch gets no answer
	Unreached       // a link check gets no answer
	Storing         // the broker is storing a long response
	Receiving       // a response is arriving slowly, so the link is not dead
)

// A Link is what a broker reports about one other broker.
type Link struct {
	Peer  int32
	State State
	// Awaited means that records or requests stand still for the peer.
	Awaited bool

	// The times are those of the peer as a follower, and the longest of all partitions. They are 0 if it has had nothing to fetch.
	Lag       time.Duration // the age of the oldest record that it lacks
	Wait      time.Duration // the same for the partitions that have it in their ISR
	Fetch     time.Duration // from a record's append, or from its last fetch, to its next fetch
	RoundTrip time.Duration // of an empty request, without the time in queues
}

// Links has at most one Link for each peer, in the order of their ids. A prompt link that carries no records can be left out.
type Links []Link

func (all Links) search(peer int32) (i int, found bool) {
	return slices.BinarySearchFunc(all, peer, func(l Link, id int32) int { return cmp.Compare(l.Peer, id) })
}

func (all Links) to(peer int32) Link {
	if i, found := all.search(peer); found {
		return all[i]
	}
	return Link{Peer: peer}
}

// Edit returns the link to a peer, and adds it if necessary. The pointer is valid until the next call.
func (all *Links) Edit(peer int32) *Link {
	i, found := all.search(peer)
	if !found {
		*all = slices.Insert(*all, i, Link{Peer: peer})
	}
	return &(*all)[i]
}

// Note adds a state that applies to the link.
func (l *Link) Note(state State) { l.State = max(l.State, state) }
