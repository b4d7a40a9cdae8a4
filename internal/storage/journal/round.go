package journal

import (
	"slices"
	"sync/atomic"
	"time"
)

// An fsync of a segment costs the disk a write or two, however little it covers. So while writes queue, the logs that bypass the journal
// fsync together, in rounds. A round waits for the appends that the last one has released, and its logs share the file system's commit.
const (
	// roundGatherMax bounds that wait. It is also at most half of the time that a round takes.
	roundGatherMax = 100 * time.Millisecond
	// A wave is late if it takes lateAfter longer than the journal would have, or waveWaitMax. That ends the rounds, because one log
	// is blocked or every fsync has become slow.
	lateAfter, waveWaitMax = 250 * time.Millisecond, 5 * time.Second
	// roundFlushesMax bounds the logs that rounds flush at once.
	roundFlushesMax = 16
)

// A round is the logs that fsync their segments together.
type round struct {
	streams []*Stream
	bytes   int
	done    chan struct{} // closed when it has ended
}

// rounds is the state of a journal's rounds. Journal.mu guards its first block of fields.
type rounds struct {
	pending  *round // nil if no log waits
	running  bool   // the goroutine of flushRounds runs
	expected int    // the bytes for which the pending round waits
	until    time.Time
	meanTime time.Duration // of the recent rounds

	gatherTime atomic.Int64  // see Stream.GatherTime
	gathered   chan struct{} // holds a token after the pending round has got the expected bytes
	slots      chan struct{} // holds a token for each running flush
}

// Bypass is Add for an append of some bytes that the log's segment must make durable. If the stream is InRound afterwards, the journal
// flushes the log.
func (s *Stream) Bypass(end Offset, bytes int) {
	s.j.mu.Lock()
	defer s.j.mu.Unlock()
	s.bypass(end, bytes)
}

// bypass is Bypass with mu held.
func (s *Stream) bypass(end Offset, bytes int) {
	j, rs := s.j, &s.j.rounds
	defer s.gap.Store(int64(end)) // after the stream is InRound, or the log would begin a flush of its own
	if !j.chooser.way.hasRounds() || j.closed || s.state != streamOpen {
		j.chooser.countUngathered(bytes)
		return
	}
	if rs.pending == nil {
		rs.pending = &round{done: make(chan struct{})}
	}
	r := rs.pending
	s.unflushed += bytes
	s.gathers.Store(true)
	if s.round.Swap(r) != r {
		r.streams = append(r.streams, s)
	}
	if r.bytes += bytes; r.bytes >= rs.expected {
		signal(rs.gathered)
	}
	if !rs.running {
		rs.running = true
		j.background.Go(j.flushRounds)
	}
}

// InRound reports whether the journal is going to flush the log, and to call Owner.Changed afterwards. keeps J12
func (s *Stream) InRound() bool { return s.round.Load() != nil }

// GatherTime is for how long appends are worth holding back, so that the next round covers them together. It is 0 for a log that
// takes no part in rounds.
func (s *Stream) GatherTime() time.Duration {
	if !s.gathers.Load() || !way(s.j.way.Load()).hasRounds() {
		return 0
	}
	return time.Duration(s.j.rounds.gatherTime.Load())
}

// AwaitRound returns when the stream's last round has ended.
func (s *Stream) AwaitRound() {
	if r := s.round.Load(); r != nil {
		s.Commit() // the caller may wait for a group next
		<-r.done
	}
}

// flushRounds is the goroutine that runs rounds until none is pending.
func (j *Journal) flushRounds() {
	for r := j.gatherRound(); r != nil; r = j.gatherRound() {
		began := time.Now()
		inTime := j.flushRound(r)
		j.finishRound(r, commit{isRound: true, late: !inTime, took: time.Since(began), bytes: r.bytes})
	}
}

// gatherRound takes the pending round when it has the expected bytes, or their time is up. It returns nil if there is none.
func (j *Journal) gatherRound() *round {
	rs := &j.rounds
	j.mu.Lock()
	defer j.mu.Unlock()
	for rs.pending != nil && rs.pending.bytes < rs.expected && time.Now().Before(rs.until) {
		timeUp := time.NewTimer(time.Until(rs.until))
		j.mu.Unlock()
		select {
		case <-rs.gathered:
		case <-timeUp.C:
		}
		timeUp.Stop()
		j.mu.Lock()
	}
	r := rs.pending
	rs.pending, rs.running = nil, r != nil
	return r
}

// flushRound flushes the logs in waves of at most groupBytesMax, so that other writes never queue behind more than a group or one log.
// That matters most in the first round, which also writes what the checkpoint has not reached.
func (j *Journal) flushRound(r *round) (inTime bool) {
	for rest := r.streams; len(rest) > 0; {
		wave, journalTime := j.firstWave(rest)
		if !j.flushWave(wave, journalTime) {
			return false
		}
		rest = rest[len(wave):]
	}
	return true
}

// firstWave returns at least one of the streams, and how long the journal would take for their bytes.
// Those are at least the bytes in flight, because a flush also covers what arrives meanwhile.
func (j *Journal) firstWave(streams []*Stream) ([]*Stream, time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	bytes := 0
	for i, s := range streams {
		if bytes+s.unflushed > groupBytesMax && i > 0 {
			streams = streams[:i]
			break
		}
		bytes += s.unflushed
	}
	return streams, j.chooser.journal.timeFor(max(bytes, j.rounds.expected))
}

// flushWave reports whether the flushes have ended in time. It has the kernel write all segments, and first fsyncs the one
// that is last in the disk's queue. The file system then commits its own journal once, when all data has arrived, and the other fsyncs
// find little to do. An earlier fsync would make it commit twice.
func (j *Journal) flushWave(streams []*Stream, journalTime time.Duration) (inTime bool) {
	journalTime = min(journalTime, waveWaitMax-lateAfter)
	dataDue, timeUp := time.NewTimer(journalTime), time.NewTimer(journalTime+lateAfter)
	defer dataDue.Stop()
	defer timeUp.Stop()
	streams = slices.DeleteFunc(slices.Clone(streams), func(s *Stream) bool {
		return s.flushing.Load() // since an earlier round, which has given up on it
	})
	for _, s := range streams {
		s.owner.StartWriteback()
	}
	var flushes []<-chan struct{}
	for _, s := range slices.Backward(streams) {
		select {
		case j.rounds.slots <- struct{}{}:
		case <-timeUp.C:
			return false
		}
		flushes = append(flushes, j.startFlush(s))
		if len(flushes) == 1 {
			select {
			case <-flushes[0]:
			case <-dataDue.C:
			}
		}
	}
	for _, ended := range flushes {
		select {
		case <-ended:
		case <-timeUp.C:
			return false
		}
	}
	return true
}

// startFlush flushes a log in the background, and then frees the slot that the caller has taken.
func (j *Journal) startFlush(s *Stream) <-chan struct{} {
	ended := make(chan struct{})
	s.flushing.Store(true)
	j.background.Go(func() {
		defer close(ended)
		if err := s.flush(); err != nil {
			j.o.Log.Debug("a log repeats its fsync by itself", "partition", s.partition.String(), "error", err)
		}
		s.flushing.Store(false)
		<-j.rounds.slots
	})
	return ended
}

// finishRound says what the next round waits for, and leaves to each log what is still to be flushed. keeps J12
func (j *Journal) finishRound(r *round, done commit) {
	j.mu.Lock()
	rs, now := &j.rounds, time.Now()
	rs.meanTime += (done.took - rs.meanTime) / 4
	gatherTime := min(rs.meanTime/2, roundGatherMax)
	rs.gatherTime.Store(int64(gatherTime))
	rs.until = now.Add(gatherTime)
	inFlight := r.bytes
	if rs.pending != nil {
		inFlight += rs.pending.bytes
	}
	rs.expected = inFlight - inFlight/16 // batches differ in size
	j.syncs.add(done.took)
	j.observe(done)
	if done.late && rs.pending != nil { // it would only be late too
		defer rs.pending.end()
		rs.pending = nil
	}
	j.mu.Unlock()
	r.end()
}

// end wakes the round's logs, and whoever waits for it. Journal.mu is not held.
func (r *round) end() {
	for _, s := range r.streams {
		s.round.CompareAndSwap(r, nil)
		s.owner.Changed()
	}
	close(r.done)
}
