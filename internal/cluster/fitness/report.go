package fitness

import "time"

// A Report is what a broker says of itself and its peers.
type Report struct {
	SlowDisk, DiskHangs, WrongClock bool
	// KeepsLag means that an operator has set replica.lag.time.max.ms, which then alone decides when a follower leaves its ISRs.
	KeepsLag bool
	// AwaitsDisk means that records or requests stand still for its own disk.
	AwaitsDisk bool
	// SoleRecords means that it has acknowledged records which no in-sync follower has. A verdict on it would lose them.
	SoleRecords bool
	// Links has a row for each other broker, by its id. A prompt link that carries no records can be left out.
	Links map[int32]Link
	// Work is zero until the broker serves.
	Work Reading
}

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
	State State
	// Awaited means that records or requests stand still for the peer.
	Awaited bool

	// The times are those of the peer as a follower, and the longest of all partitions. They are 0 if it has had nothing to fetch.
	Lag       time.Duration // the age of the oldest record that it lacks
	Wait      time.Duration // the same for the partitions that have it in their ISR
	Fetch     time.Duration // from a record's append, or from its last fetch, to its next fetch
	RoundTrip time.Duration // of an empty request, without the time in queues
}

// A Reading is all the work of a broker's process, up to a time by its own clock.
type Reading struct {
	At    time.Duration
	Total Work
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
