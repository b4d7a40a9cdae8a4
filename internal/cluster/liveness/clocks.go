package liveness

import (
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// clockTolerance is how far this node's clock may be ahead of all others, and still be used.
	clockTolerance = time.Second
	// readingAgeMax is how much older than the newest reading a reading may be. Older ones are dropped, because a node that is gone
	// cannot correct its reading.
	readingAgeMax = 10 * time.Second
)

// Clocks knows the wall clocks of the nodes with which this one exchanges pings. The zero value knows none, and a nil *Clocks
// ignores readings. It is safe for concurrent use.
type Clocks struct {
	mu       lock.Mutex
	readings map[string]reading // by the address of a voter, or the id of a broker
	// refusedBy is how far a timestamp was from this clock when it was refused, if the other clocks were closer to it. See Wrong.
	refusedBy time.Duration
}

// A reading is what another node's clock showed.
type reading struct {
	wall     time.Time
	received time.Time // only its monotonic part is used, so a step of this node's clock changes no reading
}

// observe records the time that a node has sent.
func (c *Clocks) observe(node string, wallMs int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readings == nil {
		c.readings = map[string]reading{}
	}
	now := time.Now()
	if _, known := c.readings[node]; !known {
		c.dropOutdated(now)
	}
	c.readings[node] = reading{time.UnixMilli(wallMs), now}
}

func (c *Clocks) dropOutdated(newest time.Time) {
	for node, r := range c.readings {
		if newest.Sub(r.received) > readingAgeMax {
			delete(c.readings, node)
		}
	}
}

// Now returns a time that at least two nodes have reached. That is this node's time, unless its clock is ahead of all others. So one
// wrong clock expires nothing early. Without any reading, as on a single node, Now returns this node's time. keeps I7
func (c *Clocks) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := time.Now()
	if len(c.readings) == 0 {
		return own
	}
	var newest, furthest time.Time
	for _, r := range c.readings {
		if r.received.After(newest) {
			newest = r.received
		}
	}
	c.dropOutdated(newest)
	for _, r := range c.readings {
		if theirs := r.wall.Add(own.Sub(r.received)); theirs.After(furthest) {
			furthest = theirs
		}
	}
	if own.Sub(furthest) > clockTolerance {
		return furthest
	}
	return own
}

// NoteRefused is told of a timestamp that this node has refused as too old or too new.
func (c *Clocks) NoteRefused(timestampMs int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	timestamp := time.UnixMilli(timestampMs)
	distance := time.Until(timestamp).Abs()
	if distance > 2*clockTolerance && c.anyWithin(distance/2, timestamp) {
		c.refusedBy = distance
	}
}

// Wrong reports whether this node has refused a timestamp on which a client and another node agreed, and no other clock has come close
// to its own since.
func (c *Clocks) Wrong() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusedBy > 0 && c.anyWithin(c.refusedBy/2, time.Now()) {
		c.refusedBy = 0
	}
	return c.refusedBy > 0
}

// anyWithin reports whether another node's clock is now within a distance of t. mu is held.
func (c *Clocks) anyWithin(distance time.Duration, t time.Time) bool {
	for _, r := range c.readings {
		if age := time.Since(r.received); age <= readingAgeMax && r.wall.Add(age).Sub(t).Abs() < distance {
			return true
		}
	}
	return false
}
