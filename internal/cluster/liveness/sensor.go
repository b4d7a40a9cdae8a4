package liveness

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/metadata"
)

// awaitedAgeMax ends a report of awaited followers that is not renewed, as when this broker's own disk hangs.
const awaitedAgeMax = time.Second

// A Sensor collects what this node's broker reports with its pings, and what the voters make of it. It is safe for concurrent use.
// A nil *Sensor reports nothing.
type Sensor struct {
	clocks *Clocks
	// keepsLag means that an operator has set replica.lag.time.max.ms, which then alone decides when a follower leaves this broker's ISRs.
	keepsLag    bool
	removed     *watch.Value[metadata.Offset]
	diskAtFault atomic.Bool

	mu        lock.Mutex
	links     map[int32]*link
	awaited   []int32
	awaitedAt time.Time
}

// NewSensor returns a sensor that watches no link yet.
func NewSensor(clocks *Clocks, keepsLag bool) *Sensor {
	return &Sensor{clocks: clocks, keepsLag: keepsLag, removed: watch.New[metadata.Offset](0), links: map[int32]*link{}}
}

// SetAwaited names the followers for which this broker's records wait.
func (s *Sensor) SetAwaited(followers []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited, s.awaitedAt = followers, time.Now()
}

// A condition is the part of a ping that a Sensor supplies.
type condition struct {
	fitness.Report // without SlowDisk
	keepsLag       bool
}

func (s *Sensor) condition() (c condition) {
	if s == nil {
		return c
	}
	c.WrongClock, c.keepsLag = s.clocks.Wrong(), s.keepsLag
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.keepsLag && time.Since(s.awaitedAt) < awaitedAgeMax {
		c.Awaited = s.awaited
	}
	for id, l := range s.links {
		if l.broken() {
			c.Unreached = append(c.Unreached, id)
		}
	}
	slices.Sort(c.Unreached) // so that a ping always has the same ones, if it cannot have all
	return c
}

// Removed has the newest metadata offset at which this broker is known to be fenced or unfit, or 0. It needs no disk of this node.
func (s *Sensor) Removed() *watch.Value[metadata.Offset] { return s.removed }

// NoteRemoved raises Removed.
func (s *Sensor) NoteRemoved(at metadata.Offset) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if at > s.removed.Load() {
		s.removed.Store(at)
	}
}

// DiskAtFault reports whether this node's own voter finds the broker unfit for its disk. The verdict itself may wait for that disk.
func (s *Sensor) DiskAtFault() bool { return s.diskAtFault.Load() }
