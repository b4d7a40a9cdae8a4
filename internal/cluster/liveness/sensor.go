package liveness

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

const (
	// waitAgeMax ends a report of a wait that is not renewed.
	waitAgeMax = time.Second
	// handoverLinger is how long a handover lasts after its last announcement, so that its result can reach this broker.
	handoverLinger = time.Second
)

// A Sensor collects what this node's broker reports with its pings, and what the voters make of it. It is safe for concurrent use.
// A nil *Sensor reports nothing.
type Sensor struct {
	clocks      *Clocks
	keepsLag    bool // see fitness.Report
	removed     *watch.Value[metadata.Offset]
	diskAtFault atomic.Bool
	published   atomic.Int64 // the metadata offset that clients see
	handoverAt  atomic.Pointer[time.Time]
	announced   atomic.Int64 // see pong.announcement

	mu          lock.Mutex
	links       map[int32]*link
	replication func() replica.Replication
	work        workMeter
}

// NewSensor returns a sensor that watches no link yet.
func NewSensor(clocks *Clocks, keepsLag bool) *Sensor {
	return &Sensor{clocks: clocks, keepsLag: keepsLag, removed: watch.New[metadata.Offset](0), links: map[int32]*link{}}
}

// WatchReplication sets the source of what the broker sees as a leader and as a follower. It must not wait for a disk.
func (s *Sensor) WatchReplication(source func() replica.Replication) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replication = source
}

// NoteUnanswered is told that a request to a broker has failed, or still waits.
func (s *Sensor) NoteUnanswered(broker int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.links[broker]; l != nil {
		l.neededAt = time.Now()
	}
}

// A condition is the part of a ping that a Sensor supplies.
type condition struct {
	fitness.Report       // without SlowDisk
	published      int64 // 0 if it is not known
	// settled is an announcement of a handover since which the ISRs have got all records that the broker has acknowledged, or else 0.
	settled int64
}

// cannotSettle is condition.settled of a broker whose pings lack that field.
const cannotSettle = -1

var linkStates = map[replica.FetchState]fitness.State{
	replica.FetchSilent: fitness.Silent, replica.FetchStoring: fitness.Storing, replica.FetchReceiving: fitness.Receiving,
}

// await notes that records or requests of the broker self stand still for a broker, which can be itself.
func (c *condition) await(self, id int32) {
	if id == self {
		c.AwaitsDisk = true
	} else {
		c.edit(id, func(l *fitness.Link) { l.Awaited = true })
	}
}

// note adds a state that applies to the link to a peer.
func (c *condition) note(peer int32, state fitness.State) {
	c.edit(peer, func(l *fitness.Link) { l.State = max(l.State, state) })
}

func (c *condition) edit(peer int32, change func(*fitness.Link)) {
	if c.Links == nil {
		c.Links = map[int32]fitness.Link{}
	}
	l := c.Links[peer]
	change(&l)
	c.Links[peer] = l
}

func (s *Sensor) condition(self int32, disk DiskSpeed) (c condition) {
	c.DiskHangs = disk != nil && disk() == vfs.Stalled
	if s == nil {
		return c
	}
	c.WrongClock, c.KeepsLag, c.published = s.clocks.Wrong(), s.keepsLag, s.published.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Work = s.work.read()
	if s.replication != nil {
		announcement, handingOver := s.announced.Load(), s.HandingOver() // before the records are looked at
		r := s.replication()
		if handingOver && r.Settled {
			c.settled = announcement
		}
		c.addReplication(self, r)
	}
	for id, l := range s.links {
		if c.Links[id].Fetch > 0 {
			c.edit(id, func(row *fitness.Link) { row.RoundTrip = time.Duration(l.roundTrip.Load()) })
		}
		if !l.broken() {
			continue
		}
		c.note(id, fitness.Unreached)
		if time.Since(l.neededAt) < waitAgeMax {
			c.await(self, id)
		}
	}
	return c
}

func (c *condition) addReplication(self int32, r replica.Replication) {
	c.SoleRecords = r.SoleRecords
	for _, id := range r.Awaited {
		c.await(self, id)
	}
	for leader, state := range r.Leaders {
		c.note(leader, linkStates[state])
	}
	for _, p := range r.Paces {
		c.edit(p.Follower, func(l *fitness.Link) { l.Lag, l.Wait, l.Fetch = p.Lag, p.Wait, p.Fetch })
	}
}

// hear takes a voter's answer.
func (s *Sensor) hear(answer pong) {
	s.NoteRemoved(metadata.Offset(answer.removedAt))
	if s != nil && answer.handover {
		s.handoverAt.Store(new(time.Now()))
		if answer.announcement != 0 {
			s.announced.Store(answer.announcement)
		}
	}
}

// HandingOver reports whether a voter has announced that other brokers take over leaderships of this one.
func (s *Sensor) HandingOver() bool {
	at := s.handoverAt.Load()
	return at != nil && time.Since(*at) < handoverLinger
}

// Removed has the newest metadata offset at which this broker is known to be out of service, or 0. It needs no disk of this node.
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
