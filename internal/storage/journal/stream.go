package journal

import (
	"errors"
	"math"
	"sync/atomic"
	"time"
)

// An Owner is the log of a Stream. The journal holds no lock that Add needs while it calls these.
type Owner struct {
	// Flush fsyncs all that the log has. Its error wraps ErrLogFailed if no later call can succeed.
	Flush func() error
	// Changed is called after a group or a round has changed the result of Durable, Gap or InRound. It must not block.
	Changed func()
	// StartWriteback has the kernel begin to write what Flush is going to fsync. Only a round calls it.
	StartWriteback func()
	// WriteBack has the disk write that in steps, until hurry returns true. Only the checkpoint calls it. May be nil.
	WriteBack func(hurry func() bool) error
}

// ErrLogFailed says that a log cannot be flushed until it is opened again.
var ErrLogFailed = errors.New("the log has failed or is closed")

// A streamState says what a file with entries of the stream waits for. It only moves down this list.
type streamState uint8

const (
	streamOpen      streamState = iota // for a flush of its log
	streamStuck                        // for the entries to be parked: the log has failed, or was not opened yet
	streamForgotten                    // for nothing
)

// A Stream is the entries of one log under one token.
//
// Its entries have no hole from offset gap to offset added. What lies below gap is durable only if the segments have it.
type Stream struct {
	j         *Journal
	partition TopicPartition
	token     Token
	owner     Owner // zero if the stream waits for its log to open

	gap    atomic.Int64 // changes under Journal.mu
	synced atomic.Int64 // the end of the last entry in an fsynced group

	round    atomic.Pointer[round] // the last one with an append of the log, until it has ended
	gathers  atomic.Bool           // the log's last append went to a round
	flushing atomic.Bool           // a round's call of Owner.Flush runs

	// These are guarded by Journal.mu.
	state  streamState
	added  Offset
	group  *group      // the last one with an entry of the stream, until it is finished
	member int         // its index in group.members
	last   serial      // of that group, also afterwards
	found  *scannedLog // what Open has read of it, until an entry is parked
	parked []fileID

	unflushed int // about the bytes that were appended since the journal last flushed the log

	phase, due cycles // see schedule
	queued     bool
}

// Stream begins the stream of a log, and forgets any earlier one of that name.
func (j *Journal) Stream(tp TopicPartition, token Token, owner Owner) *Stream {
	j.Forget(tp)
	j.mu.Lock()
	defer j.mu.Unlock()
	s := &Stream{j: j, partition: tp, token: token, owner: owner, added: -1, phase: j.schedule.nextPhase()}
	j.streams[tp] = s
	return s
}

// Forget says that a log needs none of its entries: its segments have them, or it was deleted. It includes Expire.
func (j *Journal) Forget(tp TopicPartition) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s := j.streams[tp]; s != nil {
		j.forget(s)
	}
}

// forget is Forget with mu held.
func (j *Journal) forget(s *Stream) {
	for _, id := range s.parked {
		j.obsolete = append(j.obsolete, j.parkedPath(id))
	}
	s.state, s.found, s.parked = streamForgotten, nil, nil
	delete(j.streams, s.partition)
	j.former[s.partition] = max(j.former[s.partition], s.last)
	j.stopWaiting(s, math.MaxUint64)
	j.expire(s.last)
}

// Add copies an append that took the log's end offset from from to end into the next group. Commit or Sync writes that group.
// An append that is left out raises Gap. large means that it went to Bypass, because the log's part of the group would exceed
// LargeBytes. The log calls Add in the order of its appends. keeps J6
func (s *Stream) Add(from, end Offset, batches []byte) (large bool) {
	j, e := s.j, entry{s.partition, s.token, from, end, batches}
	j.mu.Lock()
	defer j.mu.Unlock()
	roundBytes := len(batches)
	if s.group != nil && s.group == j.pending {
		roundBytes += s.group.members[s.member].bytes
	}
	if roundBytes > s.largeBytes() {
		s.bypass(end, len(batches))
		return true
	}
	s.gathers.Store(false)
	if s.state != streamOpen || !j.admits(e) {
		s.gap.Store(int64(end))
		return false
	}
	if j.pending == nil {
		j.pending = newGroup(j.taken+1, j.lastMembers)
	}
	g := j.pending
	if s.group != g {
		s.group, s.member, s.last = g, len(g.members), g.serial
		g.members = append(g.members, member{stream: s})
	}
	g.members[s.member].end, g.members[s.member].bytes = end, roundBytes
	*g.bytes = e.appendTo(*g.bytes)
	if s.added != from {
		s.gap.Store(int64(from))
	}
	s.added = end
	s.unflushed += len(batches)
	return false
}

// LeaveOut is Add for an append that the log keeps from the journal.
func (s *Stream) LeaveOut(end Offset) {
	s.j.mu.Lock()
	defer s.j.mu.Unlock()
	s.gathers.Store(false)
	s.gap.Store(int64(end))
}

// admits reports whether the next group takes e. mu is held.
func (j *Journal) admits(e entry) bool {
	if j.closed {
		return false
	}
	if !j.pausedUntil.IsZero() && time.Now().Before(j.pausedUntil) {
		return false
	}
	size := groupHeaderBytes
	if j.pending != nil {
		size = len(*j.pending.bytes)
	}
	return padded(size+e.size()) <= min(groupBytesMax, j.o.FileBytes)
}

// Durable returns the offset below which no power cut loses a record, if the log's segments are fsynced below flushed. keeps J1
func (s *Stream) Durable(flushed Offset) Offset {
	synced := Offset(s.synced.Load()) // before gap, which rises before a later entry is added
	if flushed < s.Gap() {
		return flushed
	}
	return max(flushed, synced)
}

// Gap returns how far the log must fsync its segments. The journal makes the rest durable.
func (s *Stream) Gap() Offset { return Offset(s.gap.Load()) }

// Sync returns when the stream's entries were fsynced, or their group has failed. It writes the group unless someone else does.
func (s *Stream) Sync() {
	s.j.mu.Lock()
	g := s.group
	if g != nil {
		s.j.join(g)
	}
	s.j.mu.Unlock()
	if g != nil {
		s.j.await(g)
	}
}

// Commit has the stream's entries written and fsynced in the background, without delay.
func (s *Stream) Commit() {
	s.j.mu.Lock()
	defer s.j.mu.Unlock()
	s.j.commitInBackground()
}

// commitInBackground starts commitAll if it has work and does not run. mu is held.
func (j *Journal) commitInBackground() {
	if j.pending != nil && !j.committing && !j.closed {
		j.committing = true
		j.background.Go(j.commitAll)
	}
}
