package admin

import (
	"fmt"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/readings"
)

// A stuckCase begins as a member that committed offset 5 of 9, and stopped fetching ten minutes ago. It also has an idle partition.
type stuckCase struct {
	*holding
	other   *holding
	reading *brokerReading
	more    []brokerReading
	ledFor  time.Duration
	unread  Unread
}

func newStuckCase() *stuckCase {
	const long = 10 * time.Minute
	topic, client := &metadata.Topic{Name: "t"}, group.Client{ID: "app", Host: "/1"}
	o := &owner{Consumer: group.Consumer{Client: client, PollInterval: 5 * time.Minute}, worksOffAgo: forever}
	s := &group.Standing{Name: "g", Rhythms: map[string]offsets.Rhythm{}}
	s.Members, s.Generation, s.AssignedMs = []group.Consumer{o.Consumer}, 7, time.Now().Add(-time.Hour).UnixMilli()
	c := &stuckCase{
		holding: &holding{place: Place{Topic: topic}, group: s, owner: o, committed: 5, stayed: long},
		other:   &holding{place: Place{Topic: topic, Partition: 1}, group: s, owner: o, stayed: time.Hour},
		reading: &brokerReading{Reading: readings.Reading{Client: readings.Client{ID: "app", Host: "/1"}, Last: 9, FetchedAgo: long}},
		ledFor:  2 * time.Hour,
		unread:  Unread{LastStable: 9, LogEnd: 9, Records: 4, WaitSeconds: new(long.Seconds())},
	}
	o.holdings = []*holding{c.holding, c.other}
	return c
}

func (c *stuckCase) commitsEvery(d time.Duration) {
	c.group.Rhythms["t"] = offsets.Rhythm{Shorter: d, Longer: d}
}
func (c *stuckCase) neverCommitted() { c.committed, c.stayed = -1, forever }
func (c *stuckCase) rebalanced(ago time.Duration) {
	c.group.AssignedMs = time.Now().Add(-ago).UnixMilli()
}

func (c *stuckCase) goesBackTo(offset int64) {
	r := &c.reading.Reading
	r.From, r.Repeats, r.FirstFromAgo, r.LastFromAgo, r.FetchedAgo = offset, 100, 5*time.Minute, time.Second, 0
}

func (c *stuckCase) reconnectsInFirstGeneration() {
	c.goesBackTo(5)
	c.reading.Restarted, c.group.Generation = true, 1
}

// namesake adds a healthy consumer with the same client id.
func (c *stuckCase) namesake(broker int32) {
	c.more = append(c.more, brokerReading{readings.Reading{Client: c.reading.Client, Last: 9}, broker})
}

func (c *stuckCase) verdict() string {
	unreadAt := func(places []Place) map[Place]Unread {
		all := map[Place]Unread{}
		for _, p := range places {
			u := c.unread
			u.First = max(u.First, p.Offset)
			all[p] = u
		}
		return all
	}
	if c.committed >= 0 {
		at := Place{c.place.Topic, 0, c.committed}
		c.lag = &GroupLag{Committed: c.committed, Unread: unreadAt([]Place{at})[at]}
	}
	suspects, _ := suspectsIn(map[storage.TopicPartition]*holding{{}: c.holding})
	if c.reading != nil {
		c.more = append(c.more, *c.reading)
	}
	for _, s := range confirm(judgeAll(suspects, indexReaders(map[Place]readers{c.place: {c.ledFor, c.more}})), unreadAt) {
		return fmt.Sprint(s.Cause, " ", s.Offset)
	}
	return "healthy"
}

func TestWhenAGroupIsStuck(t *testing.T) {
	type C = *stuckCase
	silentFor := func(c C, d time.Duration) { c.reading.FetchedAgo, c.stayed = d, d }
	for want, cases := range map[string]map[string]func(C){
		"stopped 5": {
			"on a record":                  func(C) {},
			"as a Streams application":     func(c C) { c.group.Streams = true },
			"after an idle disconnection":  func(c C) { c.reading.Closed = true },
			"soon, if it commits often":    func(c C) { c.commitsEvery(5 * time.Second); silentFor(c, 70*time.Second) },
			"while other partitions flow":  func(c C) { c.other.stayed = time.Second },
			"beside a namesake":            func(c C) { c.namesake(0); c.commitsEvery(5 * time.Second) },
			"before a commit, from latest": func(c C) { c.neverCommitted(); c.reading.From = 5 },
		},
		"stopped 0": {"before its first commit": C.neverCommitted},
		"retries 5": {
			"reconnecting to seek":    C.reconnectsInFirstGeneration,
			"seeking back":            func(c C) { c.goesBackTo(5) },
			"before its first commit": func(c C) { c.goesBackTo(5); c.neverCommitted() },
			"beside a namesake":       func(c C) { c.goesBackTo(5); c.namesake(0) },
			"crashing, in a rebalance": func(c C) {
				c.goesBackTo(5)
				c.owner, c.reading.Restarted, c.reading.Closed, c.reading.ID = nil, true, true, "app2"
			},
		},
		"retries 7": {"beyond its last commit": func(c C) { c.goesBackTo(7) }},
		"paused 5": {
			"after a skip":                 func(c C) { c.rebalanced(6 * time.Minute) },
			"unseen by a restarted broker": func(c C) { c.reading = nil },
			"before the record had come":   func(c C) { c.reading.Last = 5 },
			"a skip has ended its retries": func(c C) {
				c.goesBackTo(4)
				c.reading.FetchedAgo = 7 * time.Minute
				c.rebalanced(6 * time.Minute)
			},
			"no commit, and an older leader": func(c C) { c.neverCommitted(); c.reading.From, c.ledFor = 5, 20*time.Minute },
		},
		"healthy": {
			"commits seldom, and fetches":   func(c C) { c.reading.FetchedAgo = 30 * time.Second },
			"commits seldom, with a buffer": func(c C) { c.commitsEvery(15 * time.Minute) },
			"never commits":                 func(c C) { c.neverCommitted(); c.reading.FetchedAgo = 0 },
			"never reads":                   func(c C) { c.neverCommitted(); c.reading = nil },
			"in a long first batch":         func(c C) { silentFor(c, 4*time.Minute) },
			"in a batch like its last":      func(c C) { c.commitsEvery(time.Minute); silentFor(c, 4*time.Minute) },
			"advances through a backlog":    func(c C) { c.stayed = time.Second },
			"busy with another backlog":     func(c C) { c.other.stayed, c.other.lag = time.Second, &GroupLag{Unread: c.unread} },
			"a new record, after a lull":    func(c C) { c.unread.WaitSeconds = new(1.0) },
			"idle":                          func(c C) { c.unread.Records = 0 },
			"behind an open transaction":    func(c C) { c.unread.LastStable = 5 },
			"commits in a long transaction": func(c C) { c.inTransaction = true },
			"just assigned":                 func(c C) { c.rebalanced(time.Second) },
			"in a rebalance":                func(c C) { c.owner = nil },
			"with a new leader":             func(c C) { c.reading, c.ledFor = nil, time.Second },
			"fetches from another broker":   func(c C) { c.namesake(2); c.commitsEvery(5 * time.Second) },
			"has reconnected":               func(c C) { c.namesake(0); c.commitsEvery(5 * time.Second); c.reading.Closed = true },
			"its namesake has stopped":      func(c C) { c.namesake(0) },
			"its namesake retries":          func(c C) { c.namesake(0); c.goesBackTo(7) },
			"no commit, a namesake polls":   func(c C) { c.namesake(0); c.goesBackTo(7); c.commitsEvery(time.Second); c.neverCommitted() },
			"restores a store":              func(c C) { c.group.Streams, c.reading = true, nil },
			"has gone back once":            func(c C) { c.goesBackTo(5); c.reading.Repeats = 1 },
			"has retried briefly":           func(c C) { c.goesBackTo(5); c.reading.FirstFromAgo = 30 * time.Second },
			"has got past its retries":      func(c C) { c.goesBackTo(5); c.reading.LastFromAgo = 2 * time.Minute },
			"restarted, never commits": func(c C) {
				c.goesBackTo(0)
				c.neverCommitted()
				c.reading.Restarted, c.reading.Repeats, c.reading.LastFromAgo = true, 2, time.Minute
			},
			"begins where others began": func(c C) { c.reconnectsInFirstGeneration(); c.rebalanced(2 * time.Second) },
		},
	} {
		for name, change := range cases {
			c := newStuckCase()
			change(c)
			if got := c.verdict(); got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		}
	}
}
