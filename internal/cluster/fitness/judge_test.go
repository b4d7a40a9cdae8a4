package fitness

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	step     = 50 * time.Millisecond
	patience = 1500 * time.Millisecond
)

// A court applies each verdict at once.
type court struct {
	judge *Judge
	size  int32
	unfit map[int32]metadata.Unfitness
	work  map[int32]Reading
}

func newCourt(size int32) *court {
	return &court{NewJudge(patience), size, map[int32]metadata.Unfitness{}, map[int32]Reading{}}
}

// addWork takes the work of the tests' reports as rates. A broker without any does not measure its work.
func (c *court) addWork(id int32, rates Work) Reading {
	if rates == (Work{}) {
		return Reading{}
	}
	r := c.work[id]
	r.At += step
	for resource, rate := range rates {
		r.Total[resource] += rate / int64(time.Second/step)
	}
	c.work[id] = r
	return r
}

// run lets the brokers report for a time, and returns those that are unfit afterwards.
func (c *court) run(d time.Duration, reports map[int32]Broker) (unfit []int32) {
	for range d / step {
		var brokers []Broker
		for id := int32(1); id <= c.size; id++ {
			b := reports[id]
			b.ID, b.Verdict = id, c.unfit[id]
			b.Work = c.addWork(id, b.Work.Total)
			brokers = append(brokers, b)
		}
		c.judge.Observe(step, brokers)
		if v, due := c.judge.Next(); due {
			c.unfit[v.Broker] = v.Unfitness
		}
	}
	for id := int32(1); id <= c.size; id++ {
		if c.unfit[id].Cause != metadata.Fit {
			unfit = append(unfit, id)
		}
	}
	return unfit
}

var (
	slow           = Broker{Report: Report{SlowDisk: true, AwaitsDisk: true}}
	slowButIdle    = Broker{Report: Report{SlowDisk: true}}
	slowButCopying = slowButIdle.sees(Storing, 1)
	unanswered     = Broker{}.sees(Silent, 2)
	silent         = Broker{Silent: true}
	patient        = Broker{Report: Report{Links: awaits(1).Links, KeepsLag: true}}
	firstIsLate    = Broker{Report: Report{Links: map[int32]Link{1: {Wait: time.Second}}}}
)

func awaits(ids ...int32) Broker { return Broker{}.withLinks(ids, func(l *Link) { l.Awaited = true }) }

func misses(ids ...int32) Broker { return awaits(ids...).sees(Unreached, ids...) }

func (b Broker) sees(state State, ids ...int32) Broker {
	return b.withLinks(ids, func(l *Link) { l.State = state })
}

// withLinks returns a copy in which the links to some peers are changed.
func (b Broker) withLinks(peers []int32, change func(*Link)) Broker {
	links := map[int32]Link{}
	maps.Copy(links, b.Links)
	for _, id := range peers {
		l := links[id]
		change(&l)
		links[id] = l
	}
	b.Links = links
	return b
}

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		size    int32
		reports map[int32]Broker
		want    string
	}{
		"a slow disk":                     {3, map[int32]Broker{2: slow}, "[2]"},
		"two slow disks of three":         {3, map[int32]Broker{1: slow, 2: slow}, "[]"},
		"two slow disks of five":          {5, map[int32]Broker{1: slow, 2: slow}, "[1 2]"},
		"three slow disks of five":        {5, map[int32]Broker{1: slow, 2: slow, 3: slow}, "[]"},
		"a slow disk that nobody needs":   {3, map[int32]Broker{2: slowButIdle}, "[]"},
		"a slow disk that a leader needs": {3, map[int32]Broker{1: awaits(2), 2: slowButIdle}, "[2]"},
		"a broken link that nobody needs": {3, map[int32]Broker{1: Broker{}.sees(Unreached, 2)}, "[]"},
		"a link that is only full":        {3, map[int32]Broker{1: misses(2), 2: misses(1).sees(Receiving, 1)}, "[]"},
		"a full link and a dead one":      {3, map[int32]Broker{1: misses(2, 3), 2: misses(1).sees(Receiving, 1)}, "[3]"},
		"a slow disk that still copies":   {3, map[int32]Broker{1: awaits(2), 2: slowButCopying}, "[]"},
		"a fetch without an answer":       {3, map[int32]Broker{1: unanswered, 2: awaits(1)}, "[1]"},
		"the same with a set lag":         {3, map[int32]Broker{1: unanswered, 2: patient}, "[]"},
		"a late follower that pings":      {3, map[int32]Broker{2: firstIsLate}, "[]"},
		"a late one that is silent":       {3, map[int32]Broker{1: silent, 2: firstIsLate}, "[1]"},
		"it has never fetched":            {3, map[int32]Broker{1: silent, 2: awaits(1)}, "[1]"},
		"a silent one with a set lag":     {3, map[int32]Broker{1: silent, 2: patient}, "[]"},
		"a silent one that was copying":   {3, map[int32]Broker{1: silent.sees(Receiving, 2), 2: firstIsLate}, "[]"},
		"a silent one that still fetches": {3, map[int32]Broker{1: silent}, "[]"},
		"two awaited disks of five":       {5, map[int32]Broker{1: slow, 2: slow, 3: misses(1, 2), 4: misses(1, 2)}, "[1 2]"},
		"two unreached brokers of five":   {5, map[int32]Broker{3: misses(1, 2), 4: misses(1, 2), 5: misses(1, 2)}, "[1 2]"},
		"the only broker":                 {1, map[int32]Broker{1: slow}, "[]"},
		"a follower that is not reached":  {3, map[int32]Broker{3: misses(1)}, "[1]"},
		"a leader that waits for all":     {3, map[int32]Broker{1: misses(2, 3)}, "[1]"},
		"the same among five":             {5, map[int32]Broker{1: misses(2, 3)}, "[1]"},
		"a broken link":                   {3, map[int32]Broker{1: misses(2), 2: misses(1)}, "[2]"},
		"a broken link to the controller": {3, map[int32]Broker{1: {Silent: true}, 3: misses(1)}, "[1]"},
		"only pings are missing":          {3, map[int32]Broker{1: {Silent: true}}, "[]"},
		"all links are broken":            {3, map[int32]Broker{1: misses(2, 3), 2: misses(1, 3), 3: misses(1, 2)}, "[]"},
		"a broker that has stopped":       {3, map[int32]Broker{1: misses(4)}, "[]"},
	} {
		court := newCourt(c.size)
		if early := court.run(patience, c.reports); len(early) > 0 {
			t.Errorf("%s: %v are unfit within the patience", name, early)
		}
		for _, d := range []time.Duration{2 * step, time.Minute} {
			if got := fmt.Sprint(court.run(d, c.reports)); got != c.want {
				t.Errorf("%s: %s are unfit after %v, want %s", name, got, d, c.want)
			}
		}
	}
}

// Broker 3 has a verdict for one link, and then broker 1 loses all of its links. keeps I8
func TestALinkToAnotherUnfitBrokerDoesNotCount(t *testing.T) {
	for name, c := range map[string]struct {
		before, after map[int32]Broker
		want          metadata.Unfitness
	}{
		"its own link is still broken": {
			map[int32]Broker{2: misses(3)}, map[int32]Broker{2: misses(3)},
			metadata.Unfitness{Cause: metadata.UnfitLink, Peer: 2, Scope: metadata.HoldsUpPeer},
		},
		"its own link is repaired": {
			map[int32]Broker{2: misses(3)}, map[int32]Broker{},
			metadata.Unfitness{Cause: metadata.UnfitLink, Peer: 2, Scope: metadata.HoldsUpNone},
		},
		"its verdict names broker 1, and another link is broken": {
			map[int32]Broker{1: misses(3)}, map[int32]Broker{2: misses(3)},
			metadata.Unfitness{Cause: metadata.UnfitLink, Scope: metadata.HoldsUpAll},
		},
		"two more links are broken": {
			map[int32]Broker{1: misses(3)}, map[int32]Broker{2: misses(3), 4: misses(3)},
			metadata.Unfitness{Cause: metadata.UnfitLink, Scope: metadata.HoldsUpAll},
		},
		"its disk is slow too": {
			map[int32]Broker{2: misses(3)}, map[int32]Broker{3: slow},
			metadata.Unfitness{Cause: metadata.UnfitLink, Scope: metadata.HoldsUpAll},
		},
	} {
		court := newCourt(5)
		court.run(2*patience, c.before)
		c.after[1] = misses(2, 3, 4, 5)
		unfit, got := court.run(4*patience, c.after), court.unfit[3]
		if got.Scope == metadata.HoldsUpAll {
			got.Peer = 0 // any of its peers will do
		}
		if fmt.Sprint(unfit) != "[1 3]" || got != c.want || court.unfit[1].Scope != metadata.HoldsUpAll {
			t.Errorf("%s: the verdicts are %#v", name, court.unfit)
		}
	}
}

// The status tells the operator to wait for a broker on probation, so that must end. keeps I8
func TestALinkToAnotherUnfitBrokerProlongsNoProbation(t *testing.T) {
	for name, last := range map[string]Broker{
		"the other one still reaches nobody": misses(2, 3, 4, 5),
		"only their common link is broken":   misses(3),
	} {
		court := newCourt(5)
		court.run(2*patience, map[int32]Broker{2: misses(3)})
		court.run(4*patience, map[int32]Broker{1: misses(2, 3, 4, 5), 2: misses(3)})
		court.run(2*patience, map[int32]Broker{1: misses(2, 3, 4, 5)})
		unfit := court.run(3*probation, map[int32]Broker{1: last})
		if fmt.Sprint(unfit) != "[1]" || !court.unfit[1].HoldsUp(3) {
			t.Errorf("%s: the verdicts are %#v", name, court.unfit)
		}
	}
}

func TestWhateverWasReported(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.Int32Range(2, 5).Draw(t, "size")
		c, anyID := newCourt(size), rapid.Int32Range(1, size)
		anyReport := rapid.Custom(func(t *rapid.T) Broker {
			peer := anyID.Draw(t, "peer")
			late := replication(size, slowNode(peer, time.Second))[peer%size+1]
			return rapid.SampledFrom([]Broker{slow, {Silent: true}, misses(peer), late}).Draw(t, "kind")
		})
		for range 10 {
			d := step * time.Duration(rapid.IntRange(1, 80).Draw(t, "steps"))
			if unfit := c.run(d, rapid.MapOfN(anyID, anyReport, 0, 2).Draw(t, "reports")); len(unfit) > int(size/2) {
				t.Fatalf("I2: %v of %d are unfit", unfit, size)
			}
		}
		sick := anyID.Draw(t, "sick")
		c.run(patience+c.judge.Notice()+5*step, map[int32]Broker{sick: slow})
		if c.unfit[sick].Cause == metadata.Fit {
			t.Fatalf("I6: earlier verdicts delay the one on broker %d", sick)
		}
		if unfit := c.run(probation<<relapsesMax+3*step, nil); len(unfit) > 0 {
			t.Fatalf("I3: %v stay unfit", unfit)
		}
	})
}

// keeps I6
func TestEachOfManyShortFaultsGetsItsVerdict(t *testing.T) {
	for _, lasts := range []time.Duration{2500 * time.Millisecond, 8 * time.Second} {
		c := newCourt(3)
		for i := range int32(9) {
			sick := i%3 + 1
			if unfit := c.run(lasts, map[int32]Broker{sick: slow}); len(unfit) != 1 || unfit[0] != sick {
				t.Fatalf("in round %d of %v, %v are unfit", i, lasts, unfit)
			}
		}
	}
}

// keeps I5
func TestBothEndsOfALinkAreWarned(t *testing.T) {
	c := newCourt(3)
	unfit := c.run(patience-c.judge.Notice()+step, map[int32]Broker{1: misses(2)})
	if got := fmt.Sprint(unfit, c.judge.Warned(1), c.judge.Warned(2), c.judge.Warned(3)); got != "[] true true false" {
		t.Errorf("unfit and warned: %s", got)
	}
}
