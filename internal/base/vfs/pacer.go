package vfs

import (
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// An fsync waits for all that is in its disk's queue. So work for which no client waits writes in steps, one at a time for each Disk, and
// waits for each to end. A step is as large as the disk writes in stepTime, beyond the time that the smallest step takes. That time is
// the disk's latency and the queue of the clients' writes, which smaller steps would not shorten.
const (
	stepTime = 50 * time.Millisecond
	// StepMin is the size of the smallest step.
	StepMin, stepMax = 256 << 10, 16 << 20
	// After stepsPerProbe steps, the smallest one is timed again.
	stepsPerProbe = 16
	// pacerRest is the pause after which the steps begin small again, because the disk may have become slower.
	pacerRest = time.Second
	// turnWaitMax bounds the wait for a step of other work, whose file may hang.
	turnWaitMax = time.Second
	// giveWayMax bounds the wait for the fsyncs of others, so that a busy disk still takes steps.
	giveWayMax = 4 * stepTime
	// followUpTime is enough for a follower to fetch and append the records that have waited for its last fsync.
	followUpTime = 3 * time.Millisecond
)

// A Pacer bounds what background work has in the queue of one Disk. A nil Pacer lets all steps run at once. keeps I6
type Pacer struct {
	turn  chan struct{} // holds a token during a step
	syncs *calls        // of the Disk

	mu        lock.Mutex // guards the fields below
	size      int64
	sinceLast int              // steps since the last probe
	probes    [2]time.Duration // the quicker one counts, because a probe can meet a stall
	lastEnd   time.Time
}

// Pacer returns nil for a nil Disk.
func (d *Disk) Pacer() *Pacer {
	if d == nil {
		return nil
	}
	return &d.pacer
}

// A Step is some writes and the wait for them.
type Step struct {
	// Bytes is how much it should write.
	Bytes int64

	pacer   *Pacer
	probe   bool
	hasTurn bool
	began   time.Time
}

// Next plans a step, and does not wait.
func (p *Pacer) Next() Step {
	if p == nil {
		return Step{Bytes: stepMax}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.size == 0 || (len(p.turn) == 0 && time.Since(p.lastEnd) > pacerRest) {
		p.size, p.sinceLast, p.probes = StepMin, stepsPerProbe, [2]time.Duration{}
	}
	if p.sinceLast >= stepsPerProbe {
		return Step{Bytes: StepMin, pacer: p, probe: true}
	}
	return Step{Bytes: p.size, pacer: p}
}

// Begin waits for the step's turn. End must follow.
func (s *Step) Begin() {
	if s.pacer == nil {
		return
	}
	select {
	case s.pacer.turn <- struct{}{}:
		s.hasTurn = true
		s.pacer.giveWay()
	case <-time.After(turnWaitMax):
	}
	s.began = time.Now()
	if s.probe {
		s.pacer.mu.Lock()
		defer s.pacer.mu.Unlock()
		s.pacer.sinceLast = 0
	}
}

// giveWay waits for the fsyncs that are running, because each makes several writes in turn. It then waits for those that follow at once,
// whose records have queued behind them. So a record meets one step.
func (p *Pacer) giveWay() {
	end := time.Now().Add(giveWayMax)
	if p.awaitSyncs(end) {
		time.Sleep(followUpTime)
		p.awaitSyncs(end)
	}
}

// awaitSyncs waits for the fsyncs that have begun, and reports whether there were some that ended in time.
func (p *Pacer) awaitSyncs(end time.Time) (ended bool) {
	for began := time.Now(); p.syncs.oldest() > time.Since(began); ended = true {
		if !time.Now().Before(end) {
			return false
		}
		time.Sleep(time.Millisecond)
	}
	return ended
}

// End is called when the disk has written the step's bytes.
func (s *Step) End(bytes int64) {
	if s.hasTurn {
		s.pacer.observe(s.probe, bytes, time.Since(s.began))
		<-s.pacer.turn
	}
}

func (p *Pacer) observe(probe bool, bytes int64, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastEnd = time.Now()
	if probe {
		earlier := p.probes[0]
		if earlier == 0 {
			earlier = took
		}
		p.probes = [2]time.Duration{took, earlier}
	}
	p.sinceLast++
	extra := max(took-min(p.probes[0], p.probes[1]), time.Microsecond)
	fitting := func(bytes int64) int64 { return int64(float64(bytes) * stepTime.Seconds() / extra.Seconds()) }
	if extra > stepTime {
		p.size = max(fitting(p.size), StepMin)
	} else {
		p.size = max(p.size, min(fitting(bytes), 2*bytes, stepMax))
	}
}
