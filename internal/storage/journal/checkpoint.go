package journal

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"
)

// The checkpoint flushes each log that has entries once in a cycle. A cycle advances with time and with the bytes that are written.
// Each log has a fixed phase in it, so the flushes are spread evenly. A burst of them would delay the journal's own fsyncs.
const (
	// cycleTime is the length of a cycle without writes, and expiryCycleTime its length while a file has expired records.
	cycleTime       = 30 * time.Second
	expiryCycleTime = 4 * time.Second
	// cycleFiles is how many files are written in a cycle at most. The other files are a reserve for late flushes.
	cycleFiles = filesMax / 2
	// flushesMax bounds the logs that are flushed at once. One at a time is enough until flushes are late.
	flushesMax = 16
	// More logs are flushed at once from a delay of lateMin on, and flushesMax at lateMax. A short stall of the disk must not start a
	// burst, which would prolong it.
	lateMin, lateMax cycles = 0.125, 0.25
	// retryPause follows a failed flush or release.
	retryPause = 5 * time.Second

	// AgeMax bounds the time for which the journal's files keep a record (J8). A file is written for one cycle and waits another for
	// its logs. The rest is a reserve for late flushes.
	AgeMax = 6 * cycleTime
	// ExpiryMax bounds that time after Expire.
	ExpiryMax = 2*expiryCycleTime + 2*time.Second
)

// cycles is a point in the checkpoint's progress.
type cycles float64

// A schedule says when each log is flushed. It does no I/O, and is guarded by Journal.mu.
type schedule struct {
	now       cycles
	updated   time.Time
	cycleTime time.Duration
	lastPhase cycles
	queue     []*Stream // by Stream.due, the earliest first
}

// advance accounts for the time since its last call. From now on a cycle takes cycleTime.
func (c *schedule) advance(now time.Time, cycleTime time.Duration) {
	if c.cycleTime > 0 {
		c.now += cycles(now.Sub(c.updated)) / cycles(c.cycleTime)
	}
	c.updated, c.cycleTime = now, cycleTime
}

// timeOf returns when due is reached if nothing is written.
func (c *schedule) timeOf(due cycles) time.Time {
	return c.updated.Add(time.Duration(float64(due-c.now)*float64(c.cycleTime)) + time.Millisecond)
}

// nextPhase steps by the golden ratio, which spreads any number of consecutive phases evenly.
func (c *schedule) nextPhase() cycles {
	c.lastPhase = cycles(math.Mod(float64(c.lastPhase)+math.Phi, 1))
	return c.lastPhase
}

// add queues a stream for the next time that its phase is reached, unless it is queued.
func (c *schedule) add(s *Stream) { c.addAt(s, cycles(math.Floor(float64(c.now-s.phase)))+1+s.phase) }

func (c *schedule) addAt(s *Stream, due cycles) {
	if s.queued {
		return
	}
	s.queued, s.due = true, due
	at, _ := slices.BinarySearchFunc(c.queue, due, func(s *Stream, due cycles) int { return cmp.Compare(s.due, due) })
	c.queue = slices.Insert(c.queue, at, s)
}

// delayBeside is how late a flush must be to begin beside those that are running.
func delayBeside(running int) cycles {
	if running == 0 {
		return 0
	}
	return lateMin + (lateMax-lateMin)*cycles(running)/flushesMax
}

// take returns the next stream to flush beside those that are running, or nil.
func (c *schedule) take(running int) *Stream {
	if len(c.queue) == 0 || running >= flushesMax {
		return nil
	}
	s := c.queue[0]
	if c.now < s.due+delayBeside(running) {
		return nil
	}
	c.queue[0], c.queue, s.queued = nil, c.queue[1:], false
	return s
}

// advanceCycle brings the schedule up to date. mu is held.
func (j *Journal) advanceCycle() {
	length := cycleTime
	if j.oldestGroup() <= j.expired {
		length = expiryCycleTime
	}
	j.schedule.advance(time.Now(), length)
}

// countWritten advances the schedule for bytes of a file that were used up. mu is held.
func (j *Journal) countWritten(bytes int) {
	j.schedule.now += cycles(bytes) / cycles(cycleFiles*j.o.FileBytes)
}

// checkpoint starts the flushes and the releases that are due, and sets the timer for the next. It follows every change that can make
// one due. mu is held.
func (j *Journal) checkpoint() {
	if j.closed || !j.recovered {
		return
	}
	j.advanceCycle()
	for s := j.schedule.take(j.flushes); s != nil; s = j.schedule.take(j.flushes) {
		j.flushes++
		j.background.Go(func() { j.flushOnSchedule(s) })
	}
	if !j.releaseStarted && !time.Now().Before(j.retryAt) && j.releaseDue() {
		j.releaseStarted = true
		j.background.Go(j.releaseOnSchedule)
	}
	j.setTimer()
}

// setTimer arranges the next call of checkpoint. A running flush or release makes its own when it ends. mu is held.
func (j *Journal) setTimer() {
	var next time.Time
	consider := func(at time.Time) {
		if at.After(j.schedule.updated) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	consider(j.retryAt)
	if queue := j.schedule.queue; len(queue) > 0 {
		consider(j.schedule.timeOf(queue[0].due + delayBeside(j.flushes)))
	}
	if j.current != nil {
		consider(j.schedule.timeOf(j.current.due))
	}
	switch {
	case next.IsZero():
	case j.timer == nil:
		j.timer = time.AfterFunc(time.Until(next), func() {
			j.mu.Lock()
			defer j.mu.Unlock()
			j.checkpoint()
		})
	default:
		j.timer.Reset(time.Until(next))
	}
}

func (j *Journal) flushOnSchedule(s *Stream) {
	j.writeBack(s)
	err := s.flush()
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil {
		j.schedule.addAt(s, j.schedule.now+cycles(retryPause)/cycles(cycleTime))
	}
	j.flushes--
	j.checkpoint()
}

// writeBack keeps a log's flush from filling the disk's queue. While the journal is not busy, the logs have written their segments
// already. A checkpoint that is late must hurry, or all logs would soon have to fsync their segments.
func (j *Journal) writeBack(s *Stream) {
	hurry := func() bool {
		j.mu.Lock()
		defer j.mu.Unlock()
		return j.closed || j.flushes > 1 || s.state != streamOpen || j.schedule.now >= s.due+lateMin
	}
	if s.owner.WriteBack == nil || !s.Busy() || hurry() {
		return
	}
	if err := s.owner.WriteBack(hurry); err != nil {
		j.o.Log.Debug("cannot write a segment ahead of its fsync", "partition", s.partition.String(), "error", err)
	}
}

// flush returns nil once no file waits for the entries that the stream has now, or they are left to park. keeps J3
func (s *Stream) flush() error {
	j := s.j
	j.mu.Lock()
	state, covered := s.state, j.taken
	s.unflushed = 0
	j.mu.Unlock()
	if state != streamOpen {
		return nil
	}
	err := s.owner.Flush()
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case s.state != streamOpen:
	case errors.Is(err, ErrLogFailed):
		s.state = streamStuck
	case err != nil:
		return err
	default:
		j.stopWaiting(s, covered)
	}
	return nil
}

// stopWaiting tells the files that a log needs none of its entries up to the group with this serial number. mu is held.
func (j *Journal) stopWaiting(s *Stream, covered serial) {
	for f := range j.filesInUse {
		if last, waits := f.waiting[s]; waits && last <= covered {
			delete(f.waiting, s)
		}
	}
}
