package fitness

import (
	"cmp"
	"slices"
	"time"
)

// This file finds a slow broker. When a follower is late, either it or its leader is the suspect, and the other one is the witness.
// The suspect is then compared with its peers: the other brokers with which the witness exchanges records. keeps I4

const (
	// muchSlower is the factor by which a slow broker's fetches take longer than those of its peers.
	muchSlower = 4
	// quickFetch is a time below which the differences between fetches mean nothing.
	quickFetch = 50 * time.Millisecond
	// tripsPerFetch is the number of round trips that a large fetch from a distant broker needs.
	tripsPerFetch = 4
	// sharedSlowness is the factor within which a leader's other fetches count as slow too.
	sharedSlowness = 10
)

// An Outcome is the result of comparing a late broker with its peers. A higher one says more about that broker.
type Outcome int8

const (
	NoPeer   Outcome = iota // there is nothing to compare it with
	NoSlower                // its peers are slow too, or it is only far away
	Busy                    // it is much slower, and does more work
	Slow                    // it is much slower, and does no more work
)

// A suspicion is about one follower that is late.
type suspicion struct {
	suspect, witness int32
	outcome          Outcome
	wait             time.Duration // of writes
	keepsLag         bool          // the leader's
}

// A peer is another broker, and the slowest fetch to or from it.
type peer struct {
	id    int32
	fetch time.Duration
}

// lateAfter is the lag from which on a follower is late. A write can wait for twice as long.
func (j *Judge) lateAfter() time.Duration { return j.patience / 3 }

func (j *Judge) compareAll() (all []suspicion) {
	for _, leader := range j.brokers {
		for _, f := range leader.currentFollowers() {
			if f.Lag >= j.lateAfter() && j.runs(f.ID) {
				all = append(all, j.compare(leader, f))
			}
		}
	}
	return all
}

func (j *Judge) compare(leader Broker, f Follower) suspicion {
	since := j.now - f.Fetch - j.patience // the peers had the same records to fetch when this fetch began
	s := suspicion{suspect: f.ID, witness: leader.ID, wait: f.Wait, keepsLag: leader.KeepsLag}
	peers, ofFollower := j.peersOf(leader.ID, f.ID, since), j.peersOf(f.ID, leader.ID, since)
	leaderIsSlower := slowest(peers) > max(slowest(ofFollower), 2*quickFetch, f.Fetch/sharedSlowness)
	if !j.unfit(f.ID) && (leaderIsSlower || j.unfit(leader.ID)) {
		s.suspect, s.witness, peers = leader.ID, f.ID, ofFollower
	}
	// Followers are also late together if this leader's records are costly to store. So the leader must be seen to send them slowly.
	sendsSlowly := slices.Contains(j.report(f.ID).Receiving, leader.ID)
	if len(peers) == 0 || (s.suspect == leader.ID && !sendsSlowly) {
		return s
	}
	median := peers[(len(peers)-1)/2]
	limit := muchSlower * max(median.fetch, quickFetch, tripsPerFetch*f.RoundTrip)
	switch {
	case j.unfit(s.suspect) && f.Lag >= limit: // catching up is more work, but it must not return before that is done
		s.outcome = Slow
	case f.Fetch < limit:
		s.outcome = NoSlower
	case j.worksMore(s.suspect, peers, j.now-since):
		s.outcome = Busy
	default:
		s.outcome = Slow
	}
	return s
}

// peersOf returns the brokers that have exchanged records with one end of a pair, the quickest first. It leaves out the other end, and
// unfit brokers that are still slow.
func (j *Judge) peersOf(id, otherEnd int32, since time.Duration) (peers []peer) {
	for _, b := range j.brokers {
		fetch, found := j.measured.slowestFetch(id, b.ID, since)
		if found && b.ID != otherEnd && (!b.unfit() || fetch <= 2*quickFetch) {
			peers = append(peers, peer{b.ID, fetch})
		}
	}
	slices.SortStableFunc(peers, func(a, b peer) int { return cmp.Compare(a.fetch, b.fetch) })
	return peers
}

func slowest(peers []peer) time.Duration {
	if len(peers) == 0 {
		return 0
	}
	return peers[len(peers)-1].fetch
}

// worksMore reports whether a broker may use more of some resource than each peer that is not slow itself.
func (j *Judge) worksMore(id int32, peers []peer, during time.Duration) bool {
	own, known := j.measured.meanWork(id, during)
	limit := muchSlower * max(peers[0].fetch, quickFetch)
	for resource := range own {
		matches := func(p peer) bool {
			other, known := j.measured.meanWork(p.id, during)
			return known && p.fetch < limit && !own.exceeds(other, resource)
		}
		if !slices.ContainsFunc(peers, matches) {
			return true
		}
	}
	return !known
}

// readsMost reports whether a broker reads more from its disks than any other. Those reads would follow its leaderships.
func (j *Judge) readsMost(id int32) bool {
	own, _ := j.measured.meanWork(id, j.patience)
	return !slices.ContainsFunc(j.brokers, func(b Broker) bool {
		other, _ := j.measured.meanWork(b.ID, j.patience)
		return b.ID != id && !own.exceeds(other, DiskReadBytes)
	})
}

// outcomeOf returns the highest outcome of the current comparisons of a broker.
func (j *Judge) outcomeOf(id int32) (highest Outcome) {
	for _, s := range j.suspicions {
		if s.suspect == id {
			highest = max(highest, s.outcome)
		}
	}
	return highest
}
