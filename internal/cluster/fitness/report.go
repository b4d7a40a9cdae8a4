package fitness

import "time"

// A Report is what a broker says of itself and its peers.
type Report struct {
	SlowDisk, DiskHangs, WrongClock bool
	// KeepsLag means that an operator has set replica.lag.time.max.ms, which then alone decides when a follower leaves its ISRs.
	KeepsLag bool
	// Unreached are the brokers whose inter-broker listener leaves a link check unanswered.
	Unreached []int32
	// SilentLeaders leave a fetch unanswered.
	SilentLeaders []int32
	// Overdue followers hold its records up, and have stopped fetching. That stands in for the SilentLeaders of a follower
	// whose pings are missing, or that runs 0.7.0.
	Overdue []int32
	// Receiving are the leaders from which a response is arriving slowly. Copying also has those whose response it is storing slowly.
	// Both only tell a slow link or disk from a dead one.
	Receiving, Copying []int32
	// Awaited are the brokers for which its records or requests stand still. It names itself if they wait for its own disk.
	Awaited []int32
	// Followers are those that have lately had records to fetch from it.
	Followers []Follower
	// SoleRecords means that it has acknowledged records which no in-sync follower has. A verdict on it would lose them.
	SoleRecords bool
	// Work is zero if the broker does not measure it, as in 0.7.0.
	Work Reading
}

// A Reading is all the work of a broker's process, up to a time by its own clock.
type Reading struct {
	At    time.Duration
	Total Work
}

// A Follower is how quickly another broker copies a leader's records. Each time is the longest of all their partitions.
type Follower struct {
	ID int32
	// Lag is the age of the oldest record that it lacks. Wait counts only the partitions that have it in their ISR.
	Lag, Wait time.Duration
	// Fetch is the time from a record's append, or from its last fetch, to its next fetch.
	Fetch time.Duration
	// RoundTrip is what an empty request to it takes, without the time in queues.
	RoundTrip time.Duration
}

// Work is what a broker does for clients and other brokers, by resource.
type Work [ReplicatedBytes + 1]int64

// The resources. Their order is a part of the pings.
const (
	SentBytes = iota
	ReceivedBytes
	CPUMicros
	DiskReadBytes
	DiskWrittenBytes
	resources
)

// ReplicatedBytes is the part of SentBytes that went to followers. It follows the resources in a Work.
const ReplicatedBytes = resources

// negligibleWork is a difference between the rates of two brokers, per second, that overloads neither.
var negligibleWork = Work{
	SentBytes: 32 << 10, ReceivedBytes: 32 << 10, CPUMicros: 100_000, DiskReadBytes: 1 << 20, DiskWrittenBytes: 4 << 20,
}

// moreWork is the ratio above which one broker does more than another.
const moreWork = 1.15

func (w Work) exceeds(other Work, resource int) bool {
	return float64(w[resource]) > moreWork*float64(other[resource])+float64(negligibleWork[resource])
}
