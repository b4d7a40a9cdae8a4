package fitness

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const prompt = 5 * time.Millisecond

// fetchTimes gives the time that a follower's fetch takes, or 0 if it has nothing to fetch.
type fetchTimes func(leader, follower int32) time.Duration

func slowNode(id int32, fetch time.Duration) fetchTimes {
	return slowPairs(fetch, prompt, func(leader, follower int32) bool { return leader == id || follower == id })
}

func slowPairs(fetch, others time.Duration, match func(leader, follower int32) bool) fetchTimes {
	return func(leader, follower int32) time.Duration {
		if match(leader, follower) {
			return fetch
		}
		return others
	}
}

// replication returns the reports of brokers that do the same work.
func replication(size int32, times fetchTimes) map[int32]Broker {
	reports := map[int32]Broker{}
	for id := int32(1); id <= size; id++ {
		r := Report{Work: Reading{Total: Work{SentBytes: 1e6, ReceivedBytes: 1e6, CPUMicros: 200_000, ReplicatedBytes: 1e6}}}
		r.Links = map[int32]Link{}
		for other := int32(1); other <= size; other++ {
			if other == id {
				continue
			}
			fetch := times(id, other)
			l := Link{Lag: fetch, Wait: fetch, Fetch: fetch}
			if times(other, id) >= time.Second {
				l.State = Receiving
			}
			r.Links[other] = l
		}
		reports[id] = Broker{Report: r}
	}
	return reports
}

// keeps I4
func TestComparisons(t *testing.T) {
	const long = 2 * time.Second
	fromOne := func(leader, _ int32) bool { return leader == 1 }
	toOne := func(_, follower int32) bool { return follower == 1 }
	more := func(resource int) func(*Broker) {
		return func(b *Broker) {
			if b.ID == 1 {
				b.Work.Total[resource] += 2e6
			}
		}
	}
	busySlowDisk := func(b *Broker) {
		more(SentBytes)(b)
		b.SlowDisk, b.AwaitsDisk = b.ID == 1, b.ID == 1
	}
	eachLink := func(change func(*Link)) func(*Broker) {
		return func(b *Broker) { *b = b.withLinks(slices.Collect(maps.Keys(b.Links)), change) }
	}
	receivesPromptly := eachLink(func(l *Link) { l.State = Prompt })
	thirdOnlyFollows := func(b *Broker) {
		receivesPromptly(b)
		if b.ID == 3 {
			b.Links, b.Work.Total[SentBytes] = nil, 0
		}
	}
	idleSlowDisk := func(b *Broker) {
		busySlowDisk(b)
		b.AwaitsDisk = false
	}
	distant := eachLink(func(f *Link) { f.RoundTrip = f.Fetch / 40 })
	distantAndSlow := func(b *Broker) {
		distant(b)
		b.Work.Total[SentBytes], b.Work.Total[ReceivedBytes] = 50_000, 50_000
	}
	nearAndFast := func(b *Broker) {
		eachLink(func(f *Link) { f.RoundTrip = 2 * time.Millisecond })(b)
		b.Work.Total[SentBytes], b.Work.Total[ReceivedBytes] = 100e6, 100e6
	}
	onlyTwoLeads := func(leader, follower int32) time.Duration {
		return map[pair]time.Duration{{2, 1}: long, {2, 3}: prompt}[pair{leader, follower}]
	}
	unfairCard := func(leader, follower int32) time.Duration {
		return max(prompt, map[pair]time.Duration{{1, 2}: long, {1, 3}: long / 8}[pair{leader, follower}])
	}
	// Consumers fill the card of broker 2. Small fetches wait only for its queue, but broker 1's large ones get a small share of it.
	fullCard := func(leader, follower int32) time.Duration {
		if (pair{leader, follower}) == (pair{2, 1}) {
			return long
		}
		return slowNode(2, 45*time.Millisecond)(leader, follower)
	}
	lessSlowWithOthers := func(leader, follower int32) time.Duration {
		return max(prompt, map[pair]time.Duration{{2, 1}: long, {3, 1}: long / 5}[pair{leader, follower}])
	}
	servesConsumers := func(id int32) func(*Broker) {
		return func(b *Broker) {
			if b.ID == id {
				b.Work.Total[SentBytes] = 6e6
			}
		}
	}
	storesSlowly := func(b *Broker) {
		servesConsumers(2)(b)
		receivesPromptly(b)
	}
	getsNoBytes := func(b *Broker) {
		servesConsumers(2)(b)
		eachLink(func(l *Link) { l.State = min(l.State, Silent) })(b)
	}
	allServeConsumers := func(b *Broker) { servesConsumers(b.ID)(b) }
	replicatesMuch := func(b *Broker) {
		if b.ID == 2 {
			b.Work.Total[SentBytes], b.Work.Total[ReplicatedBytes] = 6e6, 4e6
		}
	}
	for name, c := range map[string]struct {
		size    int32
		times   fetchTimes
		change  func(*Broker)
		unfit   string
		outcome Outcome // in the delay of broker 1
	}{
		"a slow node":                    {3, slowNode(1, long), nil, "[1]", Slow},
		"a slow node of ten":             {10, slowNode(1, long), nil, "[1]", Slow},
		"a slow follower":                {3, slowPairs(long, prompt, toOne), nil, "[1]", Slow},
		"the same with one leader":       {3, onlyTwoLeads, nil, "[1]", Slow},
		"a slow leader":                  {3, slowPairs(long, prompt, fromOne), nil, "[1]", Slow},
		"two slow nodes of five":         {5, slowPairs(long, prompt, func(l, f int32) bool { return min(l, f) <= 2 }), nil, "[1 2]", Slow},
		"a busy one with a slow disk":    {3, slowNode(1, long), busySlowDisk, "[1]", Slow},
		"it sends more, and promptly":    {3, slowPairs(long, prompt, toOne), more(SentBytes), "[1]", Slow},
		"the third broker leads nothing": {3, slowNode(1, long), thirdOnlyFollows, "[1]", Slow},
		"far away, and moving little":    {3, slowNode(1, long), distantAndSlow, "[1]", Slow},
		"near, and moving much":          {3, slowNode(1, long), nearAndFast, "[1]", Slow},
		"its leader serves consumers":    {3, lessSlowWithOthers, servesConsumers(2), "[1]", Slow},
		"the same with slow writes":      {3, onlyTwoLeads, storesSlowly, "[1]", Slow},
		"all serve as many consumers":    {3, slowNode(1, long), allServeConsumers, "[1]", Slow},
		"its leader mostly replicates":   {3, onlyTwoLeads, replicatesMuch, "[1]", Slow},

		"it sends more":                   {3, slowNode(1, long), more(SentBytes), "[]", Busy},
		"the same with an idle slow disk": {3, slowNode(1, long), idleSlowDisk, "[]", Busy},
		"it receives more":                {3, slowNode(1, long), more(ReceivedBytes), "[]", Busy},
		"it computes more":                {3, slowNode(1, long), more(CPUMicros), "[]", Busy},
		"a full card is unfair":           {3, unfairCard, more(SentBytes), "[]", Busy},
		"the others are slow too":         {3, slowPairs(long, long/3, toOne), nil, "[]", NoSlower},
		"the same with a slow disk":       {3, slowPairs(long, long/3, toOne), busySlowDisk, "[]", NoSlower},
		"it is far away":                  {3, slowNode(1, long), distant, "[]", NoSlower},
		"it fetches quickly":              {3, slowNode(1, long), eachLink(func(f *Link) { f.Fetch /= 20 }), "[]", NoSlower},
		"two brokers":                     {2, slowNode(1, long), nil, "[]", NoPeer},
		"the only leader":                 {3, slowPairs(long, 0, fromOne), nil, "[]", NoPeer},
		"its records are costly to store": {3, slowPairs(long, prompt, fromOne), receivesPromptly, "[]", NoPeer},
		"its leader's card is full":       {3, fullCard, servesConsumers(2), "[]", NoPeer},
		"the same while no bytes arrive":  {3, fullCard, getsNoBytes, "[]", NoPeer},
		"the same with six brokers":       {6, fullCard, servesConsumers(2), "[]", NoPeer},
		"the same with no other leader":   {3, onlyTwoLeads, servesConsumers(2), "[]", NoPeer},
		"an operator has set the lag":     {3, slowNode(1, long), func(b *Broker) { b.KeepsLag = true }, "[]", Slow},
	} {
		court, reports := newCourt(c.size), replication(c.size, c.times)
		for id, b := range reports {
			if b.ID = id; c.change != nil {
				c.change(&b)
			}
			reports[id] = b
		}
		for range 2 { // the work begins before anybody is late
			working := map[int32]Broker{}
			for id, b := range reports {
				working[id] = Broker{Report: Report{Work: b.Work}}
			}
			court.run(step, working)
		}
		if early := court.run(patience, reports); len(early)+len(court.judge.Delays()) > 0 {
			t.Errorf("%s: a verdict or a delay within the patience", name)
		}
		for _, d := range []time.Duration{4 * step, 12 * time.Second} {
			if got := fmt.Sprint(court.run(d, reports)); got != c.unfit {
				t.Errorf("%s: %s are unfit after %v, want %s", name, got, d, c.unfit)
			}
		}
		want := Delay{Broker: 1, Witness: 2, Wait: long, For: court.judge.now - 3*step, Outcome: c.outcome}
		delays := court.judge.Delays()
		if c.unfit == "[1 2]" {
			want.Witness = 3
		}
		if len(delays) == 0 || delays[0] != want {
			t.Errorf("%s: the delays are %+v, want %+v", name, delays, want)
		}
		if unfit := court.run(probation+3*step, nil); len(unfit)+len(court.judge.Delays()) > 0 {
			t.Errorf("%s: %v stay unfit, and the delays are %v", name, unfit, court.judge.Delays())
		}
	}
}

func TestABrokerReturnsWhenItFetchesQuicklyHoweverFarBehind(t *testing.T) {
	c, repaired := newCourt(3), replication(3, slowNode(1, prompt))
	repaired[2] = repaired[2].withLinks([]int32{1}, func(l *Link) { l.Lag = time.Minute })
	before := c.run(2*patience, replication(3, slowNode(1, time.Second)))
	if after := c.run(probation+step, repaired); len(before) != 1 || len(after) != 0 {
		t.Errorf("%v were unfit, and %v still are", before, after)
	}
}

func TestLeadershipsReturnAfterTheTimeToShowARelapse(t *testing.T) {
	c := newCourt(3)
	for relapses, wait := range []time.Duration{2 * patience, slowLeaderWait} {
		c.run(2*patience, replication(3, slowNode(1, time.Second)))
		c.run(probation<<relapses+wait-time.Second, nil)
		early := c.judge.Recovered()
		if c.run(2*time.Second, nil); len(early) != 0 || len(c.judge.Recovered()) != 1 {
			t.Errorf("%v have recovered before %v, and %v after", early, wait, c.judge.Recovered())
		}
	}
}

// keeps I6
func TestReadsThatFollowTheLeaderMoveItOnce(t *testing.T) {
	c, leader, moves := newCourt(3), int32(1), 0
	replay := func(d time.Duration, slowDisk, hangs bool) {
		reports := replication(3, slowNode(0, prompt))
		b := reports[leader]
		b.Work.Total[DiskReadBytes], b.Work.Total[SentBytes] = 50e6, 50e6
		b.SlowDisk, b.AwaitsDisk, b.DiskHangs = slowDisk, slowDisk, hangs
		reports[leader] = b
		if slices.Contains(c.run(d, reports), leader) {
			leader, moves = leader%3+1, moves+1
		}
	}
	for range 10 {
		replay(time.Second, false, false)
		replay(2*patience, true, false)
	}
	if moves != 1 {
		t.Errorf("%d moves", moves)
	}
	if replay(2*patience, true, true); moves != 2 {
		t.Error("no verdict on a disk that hangs")
	}
}

// keeps I7
func TestAVerdictForSlownessWaitsForSoleRecords(t *testing.T) {
	withSoleRecords := func(times fetchTimes) map[int32]Broker {
		reports := replication(3, times)
		b := reports[1]
		b.SoleRecords = true
		reports[1] = b
		return reports
	}
	slow, quick := slowNode(1, time.Second), slowNode(1, prompt)
	c := newCourt(3)
	for _, times := range []fetchTimes{slow, quick} {
		if unfit := c.run(3*patience, withSoleRecords(times)); len(unfit) > 0 || !c.judge.Warned(1) || c.judge.Warned(2) {
			t.Fatalf("%v are unfit; warned: %v and %v", unfit, c.judge.Warned(1), c.judge.Warned(2))
		}
	}
	if unfit := c.run(step, replication(3, quick)); !slices.Equal(unfit, []int32{1}) {
		t.Errorf("%v are unfit after the followers have the records", unfit)
	}

	c = newCourt(3)
	slowDisk := Broker{Report: Report{SlowDisk: true, AwaitsDisk: true, SoleRecords: true}}
	if unfit := c.run(2*patience, map[int32]Broker{1: slowDisk}); len(unfit) != 1 {
		t.Error("a verdict for a disk has waited, although the followers may never get the records")
	}
}

func TestUnknownWorkIsNotIdleness(t *testing.T) {
	reports := replication(3, slowNode(1, time.Second))
	delete(reports, 1)
	if unfit := newCourt(3).run(3*patience, reports); len(unfit) > 0 {
		t.Errorf("%v are unfit, although broker 1 does not say how busy it is", unfit)
	}
}

func TestShortDelaysAddUpOnlyIfTheyAreFrequent(t *testing.T) {
	for pause, want := range map[time.Duration]string{time.Second: "[1]", 3 * time.Second: "[]"} {
		c := newCourt(3)
		for range 40 {
			c.run(500*time.Millisecond, replication(3, slowNode(1, time.Second)))
			c.run(pause, replication(3, slowNode(1, prompt)))
		}
		if got := fmt.Sprint(c.run(step, nil)); got != want {
			t.Errorf("with pauses of %v, %s are unfit", pause, got)
		}
	}
}

func TestHiccupsThatAllBrokersHaveDoNotAddUp(t *testing.T) {
	c := newCourt(3)
	for _, id := range []int32{1, 2, 2, 2, 3, 3, 1, 1, 1} {
		c.run(2*time.Second, replication(3, slowNode(id, prompt)))
		if unfit := c.run(1100*time.Millisecond, replication(3, slowNode(id, 500*time.Millisecond))); len(unfit) > 0 {
			t.Fatalf("%v are unfit", unfit)
		}
	}
}

// keeps I4
func TestABusyBrokerIsNeverUnfitHoweverSlow(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.Int32Range(2, 6).Draw(t, "size")
		c, resource := newCourt(size), rapid.SampledFrom([]int{ReceivedBytes, CPUMicros, DiskReadBytes}).Draw(t, "resource")
		anyTime := rapid.SampledFrom([]time.Duration{0, prompt, 300 * time.Millisecond, time.Second, 9 * time.Second})
		for range 5 {
			reports := replication(size, func(int32, int32) time.Duration { return anyTime.Draw(t, "fetch") })
			busy := reports[1]
			busy.Work.Total[resource] += 2e6
			reports[1] = busy
			unfit := c.run(step*time.Duration(rapid.IntRange(1, 60).Draw(t, "steps")), reports)
			if len(unfit) > int(size/2) || (len(unfit) > 0 && unfit[0] == 1) {
				t.Fatalf("%v of %d are unfit", unfit, size)
			}
		}
	})
}
