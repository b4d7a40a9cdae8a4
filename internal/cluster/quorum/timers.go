package quorum

import (
	"cmp"
	"time"
)

const (
	defaultElectionTimeout = 700 * time.Millisecond
	heartbeatTicks         = 1
	electionTicks          = 7
	// pollInterval is the pause between retries, and between checks of a condition that no event signals.
	pollInterval = 100 * time.Millisecond
)

// Timers are the quorum's timeouts. Zero selects the default. Dialer.Silence is the timeout of single requests.
type Timers struct {
	// Fetch is controller.quorum.fetch.timeout.ms. A follower starts an election after one to two times that without a leader.
	Fetch time.Duration
	// Election is controller.quorum.election.timeout.ms. A candidate tries again after one to two times that.
	Election time.Duration
}

func (t Timers) fetch() time.Duration {
	return max(cmp.Or(t.Fetch, defaultElectionTimeout), pollInterval)
}
func (t Timers) election() time.Duration { return max(cmp.Or(t.Election, t.fetch()), pollInterval) }

// InEffect returns the timers with their defaults and minimums applied.
func (t Timers) InEffect() Timers { return Timers{Fetch: t.fetch(), Election: t.election()} }

// lostAfter is how long a quorum must be without a leader before a recovered one may replace it. It allows for several failed elections.
func (t Timers) lostAfter() time.Duration { return 4 * (t.fetch() + t.election()) }

// tick is the interval of the leader's heartbeats.
func (t Timers) tick() time.Duration { return t.fetch() / electionTicks }

// liveWithin is how recently a node must have been heard from to count for a change of the voters.
func (q *Quorum) liveWithin() time.Duration {
	return max(q.o.Dialer.Timeout()*3/2, q.o.Timers.fetch())
}
