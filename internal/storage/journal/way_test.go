package journal

import (
	"testing"
	"time"
)

// A steadyLoad gives a chooser commits of one kind for each way.
type steadyLoad struct {
	group, round time.Duration // how long each takes
	pause        time.Duration // after a round
	groupBytes   int
	roundBytes   int
	emptySync    time.Duration
}

// run returns for how long the chooser had rounds, and when each of its trials began.
func (l steadyLoad) run(began time.Time, duration time.Duration) (inRounds time.Duration, trials []time.Time) {
	var c chooser
	c.observe(began, commit{took: time.Millisecond})
	for now := began; now.Sub(began) < duration; {
		before := c.way
		if before.hasRounds() {
			now, inRounds = now.Add(l.round+l.pause), inRounds+l.round+l.pause
			c.observe(now, commit{isRound: true, took: l.round, bytes: l.roundBytes})
		} else {
			group := commit{took: l.group, bytes: l.groupBytes, movable: l.groupBytes}
			if before == probing {
				group.took, group.probe = l.group+l.emptySync, l.emptySync
			}
			now = now.Add(group.took)
			c.observe(now, group)
		}
		if before != trying && c.way == trying {
			trials = append(trials, now)
		}
	}
	return inRounds, trials
}

// keeps J11
func TestTheFasterWayIsKept(t *testing.T) {
	const ms, duration = time.Millisecond, 10 * time.Minute
	for name, c := range map[string]struct {
		load     steadyLoad
		min, max float64 // of the time in rounds
	}{
		"rounds are faster":          {steadyLoad{20 * ms, 20 * ms, 0, 100_000, 180_000, 0}, 0.98, 1},
		"a peer holds the rate back": {steadyLoad{20 * ms, 5 * ms, 15 * ms, 100_000, 100_000, 0}, 0.98, 1},
		"both are level":             {steadyLoad{20 * ms, 20 * ms, 0, 100_000, 100_000, 0}, 0.001, 0.01},
		"rounds are quick but few":   {steadyLoad{20 * ms, 5 * ms, 15 * ms, 100_000, 70_000, 0}, 0.001, 0.01},
		"each trial takes seconds":   {steadyLoad{500 * ms, time.Second, 0, 100_000, 100_000, 0}, 0.001, 0.04},
		"the fsync has become slow":  {steadyLoad{400 * ms, 1600 * ms, 0, 100_000, 100_000, 390 * ms}, 0, 0},
		"a probe meets other writes": {steadyLoad{20 * ms, 20 * ms, 0, 100_000, 180_000, 8 * ms}, 0.98, 1},
		"groups do not queue":        {steadyLoad{2 * ms, 2 * ms, 0, 100_000, 180_000, 0}, 0, 0},
	} {
		inRounds, _ := c.load.run(time.Unix(1e9, 0), duration)
		if share := inRounds.Seconds() / duration.Seconds(); share < c.min || share > c.max {
			t.Errorf("%s: %.3f of the time has rounds, want %v to %v", name, share, c.min, c.max)
		}
	}
}

func TestOneQuickGroupStartsTrialsOnlyForAWhile(t *testing.T) {
	began := time.Unix(1e9, 0)
	load := steadyLoad{group: 20 * time.Millisecond, round: 20 * time.Millisecond, groupBytes: 100_000, roundBytes: 100_000}
	_, trials := load.run(began, time.Hour)
	if last := trials[len(trials)-1].Sub(began); len(trials) < 3 || last > 2*quickestTime {
		t.Errorf("%d trials, the last after %v", len(trials), last)
	}
}

func TestNodesThatBeganApartTryTogether(t *testing.T) {
	load := steadyLoad{group: 20 * time.Millisecond, round: 20 * time.Millisecond, groupBytes: 100_000, roundBytes: 100_000}
	_, first := load.run(time.Unix(1e9+1, 0), time.Minute)
	_, second := load.run(time.Unix(1e9+3, 0), time.Minute)
	if apart := first[1].Sub(second[1]).Abs(); apart > sampleTime {
		t.Errorf("their second trials are %v apart", apart)
	}
}

func TestAPauseEndsATrialWithoutAVerdict(t *testing.T) {
	var c chooser
	now, group := time.Unix(1e9, 0), commit{took: 20 * time.Millisecond, bytes: 100_000, movable: 100_000}
	c.observe(now, commit{took: time.Millisecond})
	for i := 0; i < 1000 && c.way != trying; i++ {
		now = now.Add(group.took)
		c.observe(now, group)
	}
	began := c.way
	c.observe(now.Add(time.Minute), commit{isRound: true, took: group.took, bytes: 15_000})
	if began != trying || c.way != journaling || !c.verdictEnds.IsZero() {
		t.Errorf("the way changed from %v to %v, with a verdict until %v", began, c.way, c.verdictEnds)
	}
}

// A volume takes 20 MB a second. The journal seems to have all of that until the segments' second copy is due.
func TestAJournalThatWasOnlyBrieflyFastLoses(t *testing.T) {
	for name, test := range map[string]struct {
		isFast func(c *chooser, trials int) bool
		trials int
	}{
		"in the group that was filled before the trial": {func(c *chooser, _ int) bool { return c.sample.began.IsZero() }, 1},
		"throughout the first trial":                    {func(_ *chooser, trials int) bool { return trials == 0 }, 2},
	} {
		var c chooser
		now, trials := time.Unix(1e9, 0), 0
		c.observe(now, commit{took: time.Millisecond})
		for end := now.Add(verdictMin / 2); c.way != inPlace && now.Before(end); {
			done, before := commit{took: 100 * time.Millisecond, bytes: 1e6, movable: 1e6}, c.way
			if before.hasRounds() {
				done = commit{isRound: true, took: done.took, bytes: 1.3e6}
			} else if before == measuring && test.isFast(&c, trials) {
				done.bytes, done.movable = 2e6, 2e6
			}
			now = now.Add(done.took)
			if c.observe(now, done); before == measuring && c.way == trying {
				trials++
			}
		}
		if c.way != inPlace || trials != test.trials {
			t.Errorf("%s: the way is %v after %d trials", name, c.way, trials)
		}
	}
}

// Each 2 seconds have a lull, in which the journal's rate falls below that of the rounds. At the full load, the journal is faster.
func TestLullsRepeatATrialOnlyOnceInAVerdict(t *testing.T) {
	const period, lull, took = 2 * time.Second, 600 * time.Millisecond, 20 * time.Millisecond
	var c chooser
	began, trials := time.Unix(1e9, 0), 0
	c.observe(began, commit{took: time.Millisecond})
	for now := began; now.Sub(began) < verdictMin-time.Second; {
		done, before := commit{took: took, bytes: 100_000, movable: 100_000}, c.way
		if before.hasRounds() {
			done = commit{isRound: true, took: took, bytes: 70_000}
		} else if now.Sub(began)%period >= period-lull {
			done.bytes, done.movable = 50_000, 50_000
		}
		now = now.Add(took)
		if c.observe(now, done); before == measuring && c.way == trying {
			trials++
		}
	}
	// The other replicas have not repeated their trials, and make the next one at that time.
	if ends := c.verdictEnds.Sub(began); trials != 2 || c.way != journaling || ends != verdictMin {
		t.Errorf("after %d trials the way is %v, with a verdict that ends after %v", trials, c.way, ends)
	}
}

func TestTheJournalsSampleHasNoBytesFromBeforeIt(t *testing.T) {
	c := chooser{way: measuring, lastCommit: time.Unix(1e9, 0)}
	c.countUngathered(1e6)
	c.observe(c.lastCommit.Add(time.Second), commit{took: time.Second, bytes: 1e6})
	if want := (sample{began: c.lastCommit}); c.sample != want {
		t.Errorf("the sample begins as %+v", c.sample)
	}
}

func TestALateRoundIsAShortVerdictForTheJournal(t *testing.T) {
	now := time.Unix(1e9, 0)
	c := chooser{way: inPlace, inPlaceWon: true, verdictTime: verdictMax, trialBegan: now.Add(-time.Minute), lastCommit: now}
	c.observe(now, commit{isRound: true, late: true, took: 1500 * time.Millisecond})
	if stands := c.verdictEnds.Sub(now); c.way != journaling || c.inPlaceWon || stands != verdictMin {
		t.Errorf("the way is %v, and the verdict stands for %v; it is for rounds: %v", c.way, stands, c.inPlaceWon)
	}
}

func TestTheBacklogOfAStallStartsNoTrial(t *testing.T) {
	var c chooser
	now := time.Unix(1e9, 0)
	for _, phase := range []struct {
		commits, bytes int
		took           time.Duration
	}{{2000, 200_000, 10 * time.Millisecond}, {2, 1e6, time.Second}, {5, 8e6, 100 * time.Millisecond}} {
		for range phase.commits {
			now = now.Add(phase.took)
			c.observe(now, commit{took: phase.took, bytes: phase.bytes, movable: phase.bytes})
		}
	}
	if c.trials > 0 {
		t.Errorf("%d trials", c.trials)
	}
}

func TestAStallOfTheDiskStartsATrialOnlyIfItLastsOrTheLoadHasGrown(t *testing.T) {
	for name, test := range map[string]struct {
		bytes  int
		lasts  time.Duration
		trials bool
	}{
		"the disk stalls":     {1e6, calmSpan, false},
		"the backlog follows": {3e6, calmSpan / 3, false},
		"it stays slow":       {1e6, 2 * calmSpan, true},
		"the load has grown":  {5e6, calmSpan / 3, true},
	} {
		var c chooser
		now := time.Unix(1e9, 0)
		load := func(duration time.Duration, group commit) {
			for end := now.Add(duration); now.Before(end); {
				now = now.Add(group.took)
				c.observe(now, group)
			}
		}
		load(20*time.Second, commit{took: 10 * time.Millisecond, bytes: 200_000})
		load(test.lasts, commit{took: 100 * time.Millisecond, bytes: test.bytes, movable: test.bytes})
		if (c.trials > 0) != test.trials {
			t.Errorf("%s: %d trials", name, c.trials)
		}
	}
}

// Another program fills the disk for one second in three, from soon after the load has begun. The journal catches up each time.
func TestBurstsOnTheDiskStartNoTrial(t *testing.T) {
	var c chooser
	now := time.Unix(1e9, 0)
	for range 100 {
		for _, phase := range []struct {
			commits, bytes int
			took           time.Duration
		}{{200, 200_000, 10 * time.Millisecond}, {4, 2e6, 250 * time.Millisecond}, {4, 4e6, 50 * time.Millisecond}} {
			for range phase.commits {
				now = now.Add(phase.took)
				c.observe(now, commit{took: phase.took, bytes: phase.bytes, movable: phase.bytes})
			}
		}
	}
	if c.trials > 0 {
		t.Errorf("%d trials", c.trials)
	}
}
