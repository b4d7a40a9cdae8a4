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
	// On a healthy link, a fetch takes up to tripsMin round trips, and one more for each windowBytes. TCP needs that many to open
	// its window after a quiet time. tripsMax keeps a high rate from excusing a broker that is near.
	tripsMin, tripsMax, windowBytes = 16, 128, 32 << 10
	// promptFetch is the time up to which a fetch has no part in the slowness of another.
	promptFetch = 2 * quickFetch
)

// An Outcome is the result of comparing a late broker with its peers. A higher one says more about that broker.
type Outcome int8

const (
	NoPeer   Outcome = iota // there is nothing to compare it with, or a comparison would prove nothing
	NoSlower                // its peers are slow too, or it is only far away
	Busy                    // it is much slower, and does more work
	Slow                    // it is much slower, and does no more work
)

// A suspicion is about one follower that is late.
type suspicion struct {
	pair
	suspect, witness int32
	outcome          Outcome
	peersLate        bool // they are not much faster, and late themselves
}

// A peer is another broker, and the slowest fetch to or from it.
type peer struct {
	id    int32
	fetch time.Duration
}

// lateAfter is the lag from which on a follower is late. A write can wait for twice as long.
func (j *Judge) lateAfter() time.Duration { return j.patience / 3 }

// compareAll finds the peers of each broker once, and then compares each late follower.
func (j *Judge) compareAll() (all []suspicion) {
	var late []pair
	longest := map[int32]time.Duration{} // of the late fetches to and from each broker
	for _, leader := range j.brokers {
		for _, follower := range j.brokers {
			if l := leader.current().Links[follower.ID]; l.Lag >= j.lateAfter() {
				late = append(late, pair{leader.ID, follower.ID})
				longest[leader.ID], longest[follower.ID] = max(longest[leader.ID], l.Fetch), max(longest[follower.ID], l.Fetch)
			}
		}
	}
	peers := map[int32][]peer{}
	for id, fetch := range longest {
		peers[id] = j.peersOf(id, j.now-fetch-j.patience) // they had the same records to fetch when that fetch began
	}
	var ofLeader, ofFollower []peer
	for _, p := range late {
		ofLeader = without(append(ofLeader[:0], peers[p.leader]...), p.follower)
		ofFollower = without(append(ofFollower[:0], peers[p.follower]...), p.leader)
		all = append(all, j.compare(p, ofLeader, ofFollower))
	}
	return all
}

func (j *Judge) compare(p pair, peers, ofFollower []peer) suspicion {
	f := j.link(p.leader, p.follower)
	s := suspicion{pair: p, suspect: p.follower, witness: p.leader}
	if !j.unfit(p.follower) && slowest(peers) > max(slowest(ofFollower), promptFetch) {
		s.suspect, s.witness, peers = p.leader, p.follower, ofFollower
	}
	if len(peers) == 0 {
		return s
	}
	switch {
	case f.Fetch < muchSlower*max(median(peers), quickFetch):
		s.outcome = NoSlower
		s.peersLate = median(peers) >= j.lateAfter()
	case s.suspect == p.follower && j.clientsMayFillLink(p.leader, f) && !j.showsOwnFault(s, peers, ofFollower):
		s.outcome = NoPeer
	case !j.unfit(s.suspect) && j.worksMore(s, peers, f.Fetch): // an unfit one must not return because catching up is more work
		s.outcome = Busy
	case j.distanceExplains(s, f):
		s.outcome = NoSlower
	case s.suspect == p.follower || j.link(p.follower, p.leader).State == Receiving: // else the records may be costly to store
		s.outcome = Slow
	}
	return s
}

// clientsMayFillLink reports whether a leader sends more to clients than to followers. Its other followers then show nothing
// by being prompt: small responses pass a full link quickly, while a large one gets only its share.
func (j *Judge) clientsMayFillLink(leader int32, f Link) bool {
	rates, _ := j.measured.meanWork(leader, f.Fetch+j.patience)
	toClients := rates[SentBytes] - rates[ReplicatedBytes]
	return toClients > rates[ReplicatedBytes]+negligibleWork[SentBytes]
}

// showsOwnFault reports whether a late follower is slow in a way that its leader's link cannot explain.
func (j *Judge) showsOwnFault(s suspicion, ofLeader, ofFollower []peer) bool {
	state := j.byID[s.suspect].Links[s.witness].State
	waitsForBytes := state != Prompt && state != Storing
	slowWithOthers := slowest(ofFollower) >= muchSlower*max(slowest(ofLeader), quickFetch)
	return !waitsForBytes || slowWithOthers || j.unfit(s.suspect)
}

// distanceExplains reports whether a fetch takes no more round trips than its size needs.
func (j *Judge) distanceExplains(s suspicion, f Link) bool {
	rates, _ := j.measured.meanWork(s.suspect, f.Fetch+j.patience)
	size := float64(max(rates[SentBytes], rates[ReceivedBytes])) * f.Fetch.Seconds()
	return f.Fetch.Seconds() < min(tripsMin+size/windowBytes, tripsMax)*f.RoundTrip.Seconds()
}

// peersOf returns the brokers that have exchanged records with one, the quickest first. It leaves out unfit brokers that are still slow.
func (j *Judge) peersOf(id int32, since time.Duration) (peers []peer) {
	for _, b := range j.brokers {
		fetch := max(j.measured.slowestFetch(id, b.ID, since), j.measured.slowestFetch(b.ID, id, since))
		if fetch > 0 && (!b.unfit() || fetch <= promptFetch) {
			peers = append(peers, peer{b.ID, fetch})
		}
	}
	slices.SortStableFunc(peers, func(a, b peer) int { return cmp.Compare(a.fetch, b.fetch) })
	return peers
}

func without(peers []peer, id int32) []peer {
	return slices.DeleteFunc(peers, func(p peer) bool { return p.id == id })
}

func median(peers []peer) time.Duration { return peers[(len(peers)-1)/2].fetch }

func slowest(peers []peer) time.Duration {
	if len(peers) == 0 {
		return 0
	}
	return peers[len(peers)-1].fetch
}

// worksMore reports whether a suspect may use more of some resource than each broker that is not slow itself.
func (j *Judge) worksMore(s suspicion, peers []peer, fetch time.Duration) bool {
	own, span := j.measured.meanWork(s.suspect, fetch+j.patience)
	limit := muchSlower * max(peers[0].fetch, quickFetch)
	for resource := range resources {
		matches := func(p peer) bool {
			other, known := j.measured.meanWork(p.id, span) // work comes in bursts, so the spans must be alike
			return known > 0 && p.fetch < limit && !own.exceeds(other, resource)
		}
		managed := slices.ContainsFunc(peers, matches)
		if !managed && resource == SentBytes { // peers may lead little, but any broker with prompt followers has room for what it sends
			managed = j.sendsPromptly(s.suspect, fetch) || (j.sendsPromptly(s.witness, fetch, s.suspect) && matches(peer{id: s.witness}))
		}
		if !managed {
			return true
		}
	}
	return span == 0
}

// sendsPromptly reports whether a broker has had followers during a slow fetch, apart from the ignored ones, and all were prompt.
func (j *Judge) sendsPromptly(leader int32, fetch time.Duration, ignored ...int32) bool {
	var slowest time.Duration
	for _, b := range j.brokers {
		if !slices.Contains(ignored, b.ID) {
			slowest = max(slowest, j.measured.slowestFetch(leader, b.ID, j.now-fetch-j.patience))
		}
	}
	return slowest > 0 && slowest <= promptFetch
}

// loadSlowsDisk reports whether a broker's slow disk is no fault of its own: its peers are as late, or it serves more old records than any
// other broker. Only a verdict shows whether those reads follow its leaderships, so they count once there has been one. keeps I6
func (j *Judge) loadSlowsDisk(id int32) bool {
	own, span := j.measured.meanWork(id, j.patience)
	servesAsMuch := func(b Broker) bool {
		other, _ := j.measured.meanWork(b.ID, span)
		return b.ID != id && (!own.exceeds(other, DiskReadBytes) || !own.exceeds(other, SentBytes))
	}
	peersLate := slices.ContainsFunc(j.suspicions, func(s suspicion) bool { return s.suspect == id && s.peersLate })
	return (peersLate && j.outcomeOf(id) == NoSlower) || (len(j.histories) > 0 && !slices.ContainsFunc(j.brokers, servesAsMuch))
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
