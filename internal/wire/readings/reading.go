package readings

import (
	"time"

	"github.com/quire-log/quire/internal/kmeta"
)

// A Partition is named by its topic's id, so that a recreated topic has no readings.
type Partition struct {
	Topic  kmeta.UUID
	Number int32
}

// A Client is the owner of a connection.
type Client struct {
	User string `json:"user"`
	ID   string `json:"id"`
	Host string `json:"host"`
}

// A Reading is how one connection has read one partition. It has ages instead of times, so that the clocks of brokers need not agree.
type Reading struct {
	Client
	Closed bool `json:"closed,omitempty"`
	// From is the offset at which it began, or to which it last went back. Last is that of its last fetch.
	From int64 `json:"from"`
	Last int64 `json:"last"`
	// Served means that the last fetch got records.
	Served bool `json:"served,omitempty"`
	// Repeats counts how often it has gone back to From. Restarted means that it took new connections to do so.
	Repeats   int  `json:"repeats,omitempty"`
	Restarted bool `json:"restarted,omitempty"`

	FetchedAgo   time.Duration `json:"fetchedAgo"`
	ServedAgo    time.Duration `json:"servedAgo"`    // since it last got records, or else since it began
	FirstFromAgo time.Duration `json:"firstFromAgo"` // since the first fetch at From
	LastFromAgo  time.Duration `json:"lastFromAgo"`  // since the last repeat, or else since that first fetch
}

// A reading is a Reading with times by the table's clock.
type reading struct {
	from, last        int64
	served, restarted bool
	repeats           int

	fetchedAt, servedAt, firstFromAt, lastFromAt time.Duration
}

func newReading(offset int64, now time.Duration) *reading {
	return &reading{from: offset, last: offset, servedAt: now, firstFromAt: now, lastFromAt: now}
}

// fetch notes a fetch. To ask for the same offset again is to go back only if the last answer had records.
func (r *reading) fetch(offset int64, served bool, now time.Duration) {
	if offset < r.last || (offset == r.last && r.served) {
		if offset != r.from {
			r.from, r.firstFromAt, r.repeats, r.restarted = offset, now, 0, false
		}
		r.repeats, r.lastFromAt = r.repeats+1, now
	}
	r.last, r.served, r.fetchedAt = offset, served, now
	if served {
		r.servedAt = now
	}
}

// restartMax is longer than supervisors wait before they restart a process that keeps crashing.
const restartMax = 15 * time.Minute

// succeed makes a reading a repeat of a closed one that began at the same offset.
func (r *reading) succeed(old *reading) {
	gotRecords := old.served || old.last > old.from
	if gotRecords && r.firstFromAt-old.lastFromAt < restartMax {
		r.repeats, r.restarted, r.firstFromAt = r.repeats+old.repeats+1, true, old.firstFromAt
	}
}

func (r *reading) show(c Client, closed bool, now time.Duration) Reading {
	return Reading{
		Client: c, Closed: closed, From: r.from, Last: r.last, Served: r.served, Repeats: r.repeats, Restarted: r.restarted,
		FetchedAgo: max(now-r.fetchedAt, 0), ServedAgo: now - r.servedAt,
		FirstFromAgo: now - r.firstFromAt, LastFromAgo: now - r.lastFromAt,
	}
}
