package bestlog

import (
	"slices"
	"testing"
)

// logOf describes a log from offset 0 by the leader epoch of each record.
func logOf(highWatermark Offset, epochs ...Epoch) *Log {
	var cache []EpochStart
	for i, e := range epochs {
		if i == 0 || epochs[i-1] != e {
			cache = append(cache, EpochStart{e, Offset(i)})
		}
	}
	return new(Describe(0, highWatermark, Offset(len(epochs)), cache))
}

func lost(l *Log) *Log {
	l.Lost = true
	return l
}

func live(l *Log) Replica { return Replica{State: Live, Answered: true, Log: l} }

// electionOf numbers the replicas from 1. Broker 1 was the last leader, in epoch 5.
func electionOf(replicas ...Replica) *Election {
	for i := range replicas {
		replicas[i].Broker = int32(i + 1)
	}
	return &Election{Topic: "t", Replicas: replicas, LastLeader: 1, LeaderEpoch: 6, WaitLeftMs: -1}
}

// keeps I1
func TestBestLog(t *testing.T) {
	wroteNothing := Describe(0, 0, 1, []EpochStart{{1, 0}, {5, 1}})
	for name, c := range map[string]struct {
		first, second *Log
		want          int32
		drops         []Drop
	}{
		"the longer log":                                              {logOf(0, 1), logOf(0, 1, 1), 2, nil},
		"the preferred of equal logs":                                 {logOf(0, 1, 1), logOf(2, 1, 1), 1, nil},
		"not a deposed leader's long tail":                            {logOf(1, 1, 2), logOf(1, 1, 1, 1, 1), 1, []Drop{{2, 1, 4}}},
		"a later epoch that continues the last leader's log":          {logOf(0, 1), logOf(0, 1, 2), 2, nil},
		"not a later epoch that conflicts with the last leader's log": {logOf(0, 1, 1), logOf(0, 1, 2, 2), 1, []Drop{{2, 1, 3}}},
		"what the last leader wrote before its disk was rolled back":  {logOf(1, 1, 1, 1, 1), logOf(1, 1, 5), 2, []Drop{{1, 1, 4}}},
		"what the last leader wrote after an unclean election":        {logOf(0, 1, 5), logOf(3, 1, 1, 1), 1, []Drop{{2, 1, 3}}},
		"not a later epoch after other records of that length":        {logOf(1, 1, 3), logOf(1, 1, 2, 4), 1, []Drop{{2, 1, 3}}},
		"nor if the others are known to be committed":                 {logOf(1, 1, 2, 4), logOf(2, 1, 3), 2, []Drop{{1, 1, 3}}},
		"not a leader that wrote nothing":                             {&wroteNothing, logOf(0, 1, 1), 2, nil},
		"not a later epoch that conflicts with committed records":     {logOf(1, 1, 2, 2), logOf(2, 1, 1), 2, []Drop{{1, 1, 3}}},
		"the later of two committed histories":                        {logOf(4, 1, 1, 1, 1), logOf(2, 1, 3), 2, []Drop{{1, 1, 4}}},
		"not a replica that is behind a log which retention emptied":  {new(Describe(9, 9, 9, nil)), logOf(2, 1, 1), 1, nil},
		"records beyond a log which retention emptied":                {new(Describe(1, 1, 1, nil)), logOf(1, 1, 1), 2, nil},
		"the longer log of an old message format":                     {new(Describe(0, 1, 1, nil)), new(Describe(0, 1, 2, nil)), 2, nil},
	} {
		s := electionOf(live(c.first), live(c.second)).Status()
		if s.Best != c.want || !slices.Equal(s.Drops, c.drops) {
			t.Errorf("%s: broker %d wins and drops %v, want broker %d and %v", name, s.Best, s.Drops, c.want, c.drops)
		}
	}
}

// keeps I2, I3
func TestWinner(t *testing.T) {
	short, long := func() *Log { return logOf(0, 1) }, func() *Log { return logOf(0, 1, 1) }
	down, offline := Replica{State: Down}, Replica{State: Live, Answered: true}
	type winners struct{ careful, afterWait, unclean, uncleanOverdue, forced int32 }
	for name, c := range map[string]struct {
		replicas []Replica
		want     winners
	}{
		"all have answered":            {[]Replica{live(short()), live(long())}, winners{2, 2, 2, 2, 2}},
		"all have lost records":        {[]Replica{live(lost(short())), live(lost(long()))}, winners{2, 2, 2, 2, 2}},
		"one is unregistered":          {[]Replica{{State: Unregistered}, live(short())}, winners{2, 2, 2, 2, 2}},
		"one is down":                  {[]Replica{live(short()), live(long()), down}, winners{-1, 2, 2, 2, 2}},
		"one has an offline log":       {[]Replica{live(short()), offline}, winners{-1, 1, 1, 1, 1}},
		"one is about to answer":       {[]Replica{live(short()), {State: Live}}, winners{-1, 1, -1, 1, 1}},
		"the best is starting":         {[]Replica{live(short()), {State: Starting, Answered: true, Log: long()}}, winners{-1, 1, -1, 1, 1}},
		"a worse one has gone":         {[]Replica{live(long()), {State: Down, Answered: true, Log: short()}}, winners{1, 1, 1, 1, 1}},
		"a gone one rules out a tail":  {[]Replica{{State: Down, Answered: true, Log: long()}, live(logOf(0, 1, 2)), live(long())}, winners{3, 3, 3, 3, 3}},
		"the last leader is down":      {[]Replica{down, live(long())}, winners{-1, -1, 2, 2, 2}},
		"its log is offline":           {[]Replica{offline, live(long())}, winners{-1, -1, 2, 2, 2}},
		"it has lost records":          {[]Replica{live(lost(long())), live(short()), down}, winners{-1, -1, 1, 1, 1}},
		"only a damaged log is live":   {[]Replica{live(lost(short())), down}, winners{-1, -1, -1, -1, 1}},
		"a complete replica is down":   {[]Replica{live(long()), {State: Down, Complete: true}}, winners{-1, -1, 1, 1, 1}},
		"no live replica has answered": {[]Replica{down, offline}, winners{-1, -1, -1, -1, -1}},
	} {
		e := electionOf(c.replicas...)
		got := winners{careful: e.Winner(Careful), unclean: e.Winner(Unclean), forced: e.Winner(Forced)}
		e.AnswersOverdue = true
		got.uncleanOverdue = e.Winner(Unclean)
		if e.WaitHasLimit() {
			e.WaitLeftMs = 0
		}
		if got.afterWait = e.Winner(Careful); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestExplanation(t *testing.T) {
	e := electionOf(live(logOf(1, 1, 1, 1)), live(logOf(1, 1, 5)), Replica{State: Down})
	e.WaitLeftMs = 90_000
	want := []string{
		"Broker 1: live; last epoch 1, log end offset 3; the last leader.",
		"Broker 2: live; last epoch 5, log end offset 2.",
		"Broker 3: down; has not described its log.",
		"The election waits for broker 3, for another 1m30s (unclean.recovery.timeout.ms).",
		"Electing now would make broker 2 the leader, and drop the offsets 1 to 2 of broker 1 and whatever broker 3 has from offset 2 on.",
	}
	if got := e.Status().Explanation; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestEpochsThatAreLeftOutRuleNoLogOut(t *testing.T) {
	var epochs []Epoch
	for epoch := range Epoch(2 * epochsMax) {
		epochs = append(epochs, epoch)
	}
	for n := 1; n <= len(epochs); n++ {
		if prefix := logOf(0, epochs[:n]...); !logOf(0, epochs...).reaches(prefix.last()) {
			t.Errorf("a log does not reach its own offset %d", n)
		}
	}
}

// All logs of up to five records in four epochs, against all positions. keeps I1
func TestReachesMeansHasTheRecord(t *testing.T) {
	const recordsMax, epochs = 5, 4
	var grow func(records []Epoch)
	grow = func(records []Epoch) {
		for epoch := range Epoch(epochs) {
			for end := 1; end <= recordsMax; end++ {
				has := end <= len(records) && records[end-1] == epoch
				if logOf(0, records...).reaches(position{epoch, Offset(end)}) != has {
					t.Errorf("a log of the epochs %v reaches offset %d of epoch %d: %v", records, end, epoch, !has)
				}
			}
			if len(records) < recordsMax && epoch >= records[len(records)-1] {
				grow(append(slices.Clip(records), epoch))
			}
		}
	}
	grow([]Epoch{0})
}
