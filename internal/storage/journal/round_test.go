package journal

import (
	"testing"
	"testing/synctest"
	"time"
)

// withRounds runs a test on logs that bypass the journal in rounds, and whose flush takes 40 ms.
func withRounds(t *testing.T, logs int, test func(t *testing.T, r *rig)) {
	withRig(t, logs, FileBytesMax, func(t *testing.T, r *rig) {
		r.flushTime = 40 * time.Millisecond
		r.chooser.way, r.chooser.lastCommit = inPlace, time.Now()
		r.chooser.journal.rate = 1e9
		r.way.Store(uint32(inPlace))
		test(t, r)
	})
}

func TestARoundWaitsOnlyForWhatWasInFlight(t *testing.T) {
	withRounds(t, 1, func(t *testing.T, r *rig) {
		s := r.streams[0]
		round := func(bytes int) (waited time.Duration) {
			began := time.Now()
			s.Bypass(s.Gap()+1, bytes)
			s.AwaitRound()
			return time.Since(began) - r.flushTime
		}
		if first, same := round(50_000), round(50_000); first != 0 || same != 0 {
			t.Errorf("the first round waited %v, and one of the same size %v", first, same)
		}
		if smaller := round(20_000); smaller == 0 || smaller > r.flushTime/2 {
			t.Errorf("a smaller round waited %v", smaller)
		}
		if s.InRound() || s.GatherTime() == 0 {
			t.Errorf("afterwards, in a round: %v, gather time: %v", s.InRound(), s.GatherTime())
		}
	})
}

func TestALargeRoundIsFlushedInWaves(t *testing.T) {
	withRounds(t, 6, func(t *testing.T, r *rig) {
		r.runRound(groupBytesMax / 2)
		if len(r.flushed) != 6 || r.atOnce != 2 {
			t.Errorf("%d logs were flushed, up to %d at once", len(r.flushed), r.atOnce)
		}
	})
}

func TestNothingGathersWhileTheDiskHasRoom(t *testing.T) {
	withRig(t, 1, FileBytesMax, func(t *testing.T, r *rig) {
		s := r.streams[0]
		if large := s.Add(0, 1, make([]byte, LargeRoundBytes+1)); !large || s.InRound() || s.GatherTime() != 0 {
			t.Errorf("large: %v, in a round: %v, gather time: %v", large, s.InRound(), s.GatherTime())
		}
	})
}

// runRound has all logs of the rig take part in one round.
func (r *rig) runRound(bytes int) {
	r.Journal.mu.Lock()
	for _, s := range r.streams {
		s.bypass(s.Gap()+1, bytes)
	}
	r.Journal.mu.Unlock()
	r.streams[0].AwaitRound()
}

func TestTheLastLogOfAWaveIsFlushedFirst(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ journalTime, lastFlush, othersWait time.Duration }{
		"the others wait for it":          {40 * ms, 30 * ms, 30 * ms},
		"but not if it is unusually slow": {40 * ms, time.Second, 40 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			withRounds(t, 4, func(t *testing.T, r *rig) {
				r.chooser.journal.wait = c.journalTime.Seconds()
				r.streams[3].owner.Flush = func() error {
					time.Sleep(c.lastFlush)
					return nil
				}
				began := time.Now()
				r.runRound(50_000)
				if waited := r.flushed[0].Sub(began); waited != c.othersWait || r.atOnce != 3 {
					t.Errorf("the other logs waited %v, and %d were flushed at once; want %v and 3", waited, r.atOnce, c.othersWait)
				}
			})
		})
	}
}

func TestARoundCountsInTheTimeOfFsyncs(t *testing.T) {
	withRounds(t, 1, func(t *testing.T, r *rig) {
		r.runRound(50_000)
		if got := r.Stats().Syncs.Total; got != r.flushTime {
			t.Errorf("the fsyncs took %v, want %v", got, r.flushTime)
		}
	})
}

// keeps J11
func TestOnlyALateWaveEndsTheRounds(t *testing.T) {
	const journalRate, ms = 100_000, time.Millisecond
	for _, c := range []struct {
		inFlight  int
		flushTime time.Duration
		want      way
	}{
		{0, 700 * ms, inPlace},
		{0, 800 * ms, journaling},
		{journalRate, 800 * ms, inPlace},
	} {
		withRounds(t, 1, func(t *testing.T, r *rig) {
			r.flushTime, r.chooser.journal.rate, r.rounds.expected = c.flushTime, journalRate, c.inFlight
			if r.runRound(journalRate / 2); way(r.way.Load()) != c.want {
				t.Errorf("%+v: the way is %v", c, way(r.way.Load()))
			}
		})
	}
}

// keeps J12
func TestALateRoundAlsoEndsThePendingOne(t *testing.T) {
	withRounds(t, 2, func(t *testing.T, r *rig) {
		r.flushTime = time.Minute
		began := time.Now()
		r.streams[0].Bypass(1, 50_000)
		synctest.Wait()
		r.streams[1].Bypass(1, 50_000)
		r.streams[1].AwaitRound()
		if waited := time.Since(began); waited > lateAfter+time.Millisecond || r.streams[1].InRound() {
			t.Errorf("the log of the pending round waited %v; it is in a round: %v", waited, r.streams[1].InRound())
		}
	})
}
