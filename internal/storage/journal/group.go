package journal

import (
	"errors"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// failurePause is how long the logs fsync their own segments after a group has failed, unless a checkpoint makes room sooner.
const failurePause = time.Second

// A serial numbers the groups of one run from 1, also those that fail.
type serial uint64

// A group is the entries that one fsync covers.
type group struct {
	serial  serial
	bytes   *[]byte // begins with room for the header
	members []member
	waiters int           // calls of Stream.Sync; guarded by Journal.mu
	taken   chan struct{} // closed when it gets no more entries
	done    chan struct{} // closed when it was fsynced or has failed
	probe   time.Duration // see commit.probe

	waitEnds time.Time // of AwaitRoom; zero until the group is crowded; guarded by Journal.mu
}

// A member is a stream with entries in a group.
type member struct {
	stream *Stream
	end    Offset // of the last one
	bytes  int    // of their batches
}

var groupBuffers = sync.Pool{New: func() any { return new([]byte) }}

// newGroup returns an empty group with room for some members.
func newGroup(n serial, members int) *group {
	b := groupBuffers.Get().(*[]byte)
	*b = append((*b)[:0], make([]byte, groupHeaderBytes)...)
	return &group{serial: n, bytes: b, members: make([]member, 0, members), taken: make(chan struct{}), done: make(chan struct{})}
}

// asCommit describes a group that was fsynced.
func (g *group) asCommit(took time.Duration) commit {
	done := commit{took: took, probe: g.probe}
	for _, m := range g.members {
		done.bytes += m.bytes
		if m.bytes > trialRoundBytes {
			done.movable += m.bytes
		}
	}
	return done
}

// commitAll is the goroutine that writes groups until none is pending.
func (j *Journal) commitAll() {
	for {
		j.mu.Lock()
		g := j.pending
		j.committing = g != nil
		j.mu.Unlock()
		if g == nil {
			return
		}
		j.await(g)
	}
}

// await returns when g is finished. If g is still pending when the turn is free, the caller writes it. keeps J4
func (j *Journal) await(g *group) {
	select {
	case <-g.done:
		return
	case j.turn <- struct{}{}:
	}
	select {
	case <-g.done: // groups finish under the turn, so any other is still pending
		<-j.turn
		return
	default:
	}
	j.gather()
	j.mu.Lock()
	j.pending, j.taken, j.lastMembers = nil, g.serial, len(g.members)
	j.mu.Unlock()
	close(g.taken)
	began := time.Now()
	err := j.write(g)
	j.finish(g, time.Since(began), err)
	<-j.turn
	for _, m := range g.members {
		m.stream.owner.Changed()
	}
}

// write writes and fsyncs a group. The caller has the turn.
func (j *Journal) write(g *group) error {
	f, err := j.fileFor(g)
	if err != nil {
		return err
	}
	j.mu.Lock()
	j.advanceCycle()
	for _, m := range g.members {
		if m.stream.state != streamForgotten {
			f.waiting[m.stream] = g.serial
			j.schedule.add(m.stream)
		}
	}
	f.used += padded(len(*g.bytes))
	j.countWritten(padded(len(*g.bytes)))
	j.mu.Unlock()
	*g.bytes = sealGroup(*g.bytes, f.id.salt, j.number+1)
	err = f.append(*g.bytes, j.o.FileBytes)
	if err == nil && way(j.way.Load()) == probing {
		began := time.Now()
		err = vfs.SyncData(f.File)
		g.probe = time.Since(began)
	}
	if err != nil {
		j.sealEarly() // keeps J2
		return err
	}
	if err := f.dropCache(len(*g.bytes)); err != nil {
		j.o.Log.Debug("cannot free the journal's cached pages", "error", err)
	}
	j.number++
	j.busy.Store(f.end/f.groups >= busyGroupBytes)
	return nil
}

// finish gives the streams of a group its result. The caller has the turn. keeps J1, J2
func (j *Journal) finish(g *group, took time.Duration, err error) {
	if err != nil && !errors.Is(err, errFull) && !errors.Is(err, errClosed) {
		j.o.Log.Warn("cannot write the journal: durable logs fsync their own segments, which is slower", "directory", j.o.Dir, "error", err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, m := range g.members {
		s := m.stream
		if err == nil {
			s.synced.Store(int64(m.end))
		} else {
			s.gap.Store(max(s.gap.Load(), int64(m.end)))
		}
		if s.group == g {
			s.group = nil
		}
	}
	j.pausedUntil = time.Time{}
	if err != nil {
		j.pausedUntil = time.Now().Add(failurePause)
	}
	if !errors.Is(err, errFull) {
		j.syncs.add(took)
	}
	if err == nil {
		j.observe(g.asCommit(took))
	}
	j.expectWaiters(g, took)
	j.finished = g.serial
	j.checkpoint()
	groupBuffers.Put(g.bytes)
	close(g.done)
}
