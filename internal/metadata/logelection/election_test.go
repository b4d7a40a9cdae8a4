package logelection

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

func emptiedAt(offset Offset) *Log { return new(Describe(offset, offset, offset, nil)) }

func lost(l *Log) *Log {
	l.Lost = true
	return l
}

func damaged(l *Log) *Log {
	l.Damaged = true
	return l
}

// other is a live replica outside the last ISR, member is one in it, and intact is a member that has fsynced its log.
func other(l *Log) Replica  { return Replica{State: Live, Answered: true, Log: l} }
func member(l *Log) Replica { return Replica{State: Live, Answered: true, Log: l, InLastISR: true} }

func intact(l *Log) Replica {
	l.Fsynced = true
	return member(l)
}

func inDoubt(l *Log) Replica {
	l.InDoubt = true
	return intact(l)
}

func unused() Replica { return member(&Log{Lost: true, Unused: true}) }

// leftEarlier is a replica that has fsynced its log and is no member, such as the first to fail in a power cut.
func leftEarlier(l *Log) Replica {
	l.Fsynced = true
	return other(l)
}

func in(state BrokerState, r Replica) Replica {
	r.State = state
	return r
}

var (
	otherDown, memberDown       = Replica{State: Down}, Replica{State: Down, InLastISR: true}
	completeDown                = Replica{State: Down, InLastISR: true, Complete: true}
	otherOffline, memberOffline = other(nil), member(nil)
)

// electionOf numbers the replicas from 1. Broker 1 was the last leader, in epoch 5.
func electionOf(replicas ...Replica) *Election {
	replicas = slices.Clone(replicas)
	for i := range replicas {
		replicas[i].Broker = int32(i + 1)
	}
	return &Election{Topic: "t", Replicas: replicas, LastLeader: 1, LeaderEpoch: 6, WaitLeftMs: -1}
}

// keeps I1
func TestBestLog(t *testing.T) {
	wroteNothing := Describe(0, 0, 1, []EpochStart{{1, 0}, {5, 1}})
	manyEpochs := []EpochStart{{0, 0}}
	for i := range epochsMax {
		manyEpochs = append(manyEpochs, EpochStart{Epoch(3 + i), Offset(10 + i)})
	}
	for name, c := range map[string]struct {
		replicas []Replica
		want     int32
		drops    []Drop
	}{
		"the longer log":              {[]Replica{member(logOf(0, 1)), other(logOf(0, 1, 1))}, 2, nil},
		"the preferred of equal logs": {[]Replica{member(logOf(0, 1, 1)), member(logOf(2, 1, 1))}, 1, nil},
		"a member among equal logs":   {[]Replica{other(logOf(2, 1, 1)), member(logOf(0, 1, 1))}, 2, nil},
		"a sound one among equal logs": {
			[]Replica{member(damaged(logOf(2, 1, 1))), member(lost(logOf(2, 1, 1))), other(logOf(2, 1, 1))}, 3, nil,
		},
		"not a deposed leader's long tail": {
			[]Replica{member(logOf(1, 1, 2)), other(logOf(1, 1, 1, 1, 1))}, 1, []Drop{{2, 1, 4}},
		},
		"a later epoch that continues a member's log": {[]Replica{member(logOf(0, 1)), other(logOf(0, 1, 2))}, 2, nil},
		"not a later epoch that conflicts with a member's log": {
			[]Replica{member(logOf(0, 1, 1)), other(logOf(0, 1, 2, 2))}, 1, []Drop{{2, 1, 3}},
		},
		"nor if the last leader has lost its log": {
			[]Replica{member(lost(logOf(0))), member(logOf(0, 1, 1)), other(logOf(0, 1, 2, 2))}, 2, []Drop{{3, 1, 3}},
		},
		"what the last leader wrote before its disk was rolled back": {
			[]Replica{intact(logOf(1, 1, 1, 1, 1)), other(logOf(1, 1, 5))}, 2, []Drop{{1, 1, 4}},
		},
		"not a later epoch after other records of that length": {
			[]Replica{member(logOf(1, 1, 3)), other(logOf(1, 1, 2, 4))}, 1, []Drop{{2, 1, 3}},
		},
		"not a leader that wrote nothing": {[]Replica{member(&wroteNothing), other(logOf(0, 1, 1))}, 2, nil},
		"not a rolled-back member that conflicts with committed records": {
			[]Replica{intact(logOf(1, 1, 2, 2)), other(logOf(2, 1, 1))}, 2, []Drop{{1, 1, 3}},
		},
		"what the last leader wrote after an unclean election of an older release": {
			[]Replica{intact(logOf(0, 1, 5)), other(logOf(3, 1, 1, 1))}, 1, []Drop{{2, 1, 3}},
		},
		"what an earlier one committed after it": {
			[]Replica{intact(logOf(2, 1, 3)), other(logOf(3, 1, 1, 1))}, 1, []Drop{{2, 1, 3}},
		},
		"not a flipped epoch against two members": {
			[]Replica{intact(logOf(2, 1, 3)), intact(logOf(0, 1, 1)), intact(logOf(0, 1, 1))}, 2, []Drop{{1, 1, 2}},
		},
		"not a longer damaged log beside an intact member": {
			[]Replica{member(damaged(logOf(1, 1, 1))), intact(logOf(1, 1))}, 2, []Drop{{1, 1, 2}},
		},
		"a longer damaged log beside a member that may have lost its tail": {
			[]Replica{member(logOf(1, 1)), member(damaged(logOf(1, 1, 1)))}, 2, nil,
		},
		"not a replica that is behind an emptied log": {[]Replica{member(emptiedAt(9)), other(logOf(2, 1, 1))}, 1, nil},
		"nor one that missed the deletion":            {[]Replica{other(logOf(2, 1, 1)), member(emptiedAt(2))}, 2, nil},
		"records beyond an emptied log":               {[]Replica{member(emptiedAt(1)), other(logOf(1, 1, 1))}, 2, nil},
		"not beyond one that is intact":               {[]Replica{intact(emptiedAt(1)), other(logOf(1, 1, 1))}, 1, []Drop{{2, 1, 2}}},
		"the longer log of an old message format": {
			[]Replica{member(new(Describe(0, 1, 1, nil))), other(new(Describe(0, 1, 2, nil)))}, 2, nil,
		},
		"not a log whose conflict is among the epochs that are left out": {
			[]Replica{other(new(Describe(0, 5, 40, manyEpochs))), member(new(Describe(0, 10, 10, []EpochStart{{0, 0}, {2, 5}})))},
			2, []Drop{{1, 5, 40}},
		},
		"a member that copied its log after compaction removed an epoch": {
			[]Replica{
				other(new(Describe(0, 110, 110, []EpochStart{{0, 0}, {1, 100}}))),
				member(new(Describe(0, 50, 200, []EpochStart{{0, 0}, {2, 110}}))),
			}, 2, []Drop{{1, 100, 110}},
		},
	} {
		e := electionOf(c.replicas...)
		e.LeaderEpoch = max(e.LeaderEpoch, lastOf(e.Replicas).epoch+1)
		if e.LeaderEpoch > 6 {
			e.LeaderEpoch++ // the last leader wrote nothing
		}
		if s := e.Status(); s.Best != c.want || !slices.Equal(s.Drops, c.drops) {
			t.Errorf("%s: broker %d wins and drops %v, want broker %d and %v", name, s.Best, s.Drops, c.want, c.drops)
		}
	}
}

// An unclean election in epoch 3 chose a log of one record. keeps I1
func TestBestLogAfterAnUncleanElection(t *testing.T) {
	givenUp := func() Replica { return other(logOf(4, 1, 1, 1, 1)) }
	for name, c := range map[string]struct {
		replicas []Replica
		want     int32
	}{
		"new records beat an old high watermark":        {[]Replica{givenUp(), member(logOf(1, 1, 3))}, 2},
		"records that were given up do not return":      {[]Replica{givenUp(), member(logOf(1, 1))}, 2},
		"unless they are the only copy of earlier ones": {[]Replica{member(lost(logOf(0))), givenUp()}, 2},
		"a member's rolled-back disk":                   {[]Replica{intact(givenUp().Log), member(logOf(1, 1, 3))}, 2},
		"with a later epoch and no more records":        {[]Replica{intact(logOf(0, 2)), intact(logOf(1, 1))}, 2},
		"with a later log start offset": {
			[]Replica{intact(new(Describe(3, 4, 4, []EpochStart{{1, 3}}))), member(lost(logOf(1, 1, 3)))}, 2,
		},
	} {
		e := electionOf(c.replicas...)
		e.UncleanEpoch, e.UncleanEnd, e.GivenUpEpoch = 3, 1, 2
		if got := e.Best(); got != c.want {
			t.Errorf("%s: broker %d wins, want broker %d", name, got, c.want)
		}
	}
}

// keeps I6
func TestLogStart(t *testing.T) {
	from := func(start Offset) *Log { return new(Describe(start, 9, 9, []EpochStart{{1, start}})) }
	for name, c := range map[string]struct {
		replicas []Replica
		start    Offset
		leader   int32
	}{
		"not one outside the last ISR":       {[]Replica{member(from(4)), member(from(4)), other(from(8))}, 4, 1},
		"that of two members":                {[]Replica{member(from(2)), member(from(4)), member(from(5))}, 4, 2},
		"that of the only member":            {[]Replica{other(from(0)), member(from(4))}, 4, 2},
		"not that of a damaged log":          {[]Replica{member(damaged(from(6))), member(from(2))}, 2, 2},
		"not one that a missing file raised": {[]Replica{intact(from(6)), intact(from(0))}, 0, 2},
	} {
		if e := electionOf(c.replicas...); e.Replica(e.Best()).Log.Start != c.start || e.Best() != c.leader {
			t.Errorf("%s: broker %d leads from offset %d, want broker %d from %d",
				name, e.Best(), e.Replica(e.Best()).Log.Start, c.leader, c.start)
		}
	}
}

// keeps I2, I3, I4
func TestWinner(t *testing.T) {
	short, long := func() *Log { return logOf(0, 1) }, func() *Log { return logOf(0, 1, 1) }
	starting := Replica{State: Starting}
	type winners struct{ careful, overdue, afterWait, unclean, uncleanOverdue, forced int32 }
	always := func(broker int32) winners { return winners{broker, broker, broker, broker, broker, broker} }
	soon := func(broker int32) winners { return winners{-1, broker, broker, broker, broker, broker} }
	for name, c := range map[string]struct {
		replicas []Replica
		want     winners
	}{
		"all have answered":      {[]Replica{member(short()), other(long())}, always(2)},
		"all have lost records":  {[]Replica{member(lost(short())), other(lost(long()))}, always(2)},
		"one is unregistered":    {[]Replica{in(Unregistered, memberDown), other(short())}, always(2)},
		"one is down":            {[]Replica{member(short()), other(long()), otherDown}, winners{-1, -1, 2, 2, 2, 2}},
		"one has an offline log": {[]Replica{member(short()), otherOffline}, winners{-1, -1, 1, 1, 1, 1}},
		"one is opening its log": {[]Replica{member(short()), starting}, winners{-1, -1, -1, -1, 1, 1}},
		"the best is starting":   {[]Replica{member(short()), in(Starting, other(long()))}, winners{-1, -1, -1, -1, 1, 1}},
		"a worse one has gone":   {[]Replica{member(long()), in(Down, other(short()))}, always(1)},
		"a gone one rules out a tail": {
			[]Replica{in(Down, member(long())), other(logOf(0, 1, 2)), other(long())}, always(3),
		},
		"the last leader is down":      {[]Replica{memberDown, member(long())}, winners{-1, -1, -1, 2, 2, 2}},
		"its log is offline":           {[]Replica{memberOffline, member(long())}, winners{-1, -1, -1, 2, 2, 2}},
		"it has lost records":          {[]Replica{member(lost(long())), other(short()), otherDown}, winners{-1, -1, -1, 1, 1, 1}},
		"only a damaged log is live":   {[]Replica{member(lost(short())), otherDown}, winners{-1, -1, -1, -1, -1, 1}},
		"a complete replica is down":   {[]Replica{member(long()), completeDown}, winners{-1, -1, -1, 1, 1, 1}},
		"no live replica has answered": {[]Replica{memberDown, memberOffline}, always(-1)},

		"an outdated one is down":        {[]Replica{intact(short()), intact(long()), otherDown}, soon(2)},
		"two members are intact":         {[]Replica{completeDown, intact(short()), intact(long())}, soon(3)},
		"the only member is intact":      {[]Replica{intact(short()), otherDown}, soon(1)},
		"the other member's log is gone": {[]Replica{member(lost(logOf(0))), intact(short()), otherDown}, soon(2)},
		"or cannot be opened":            {[]Replica{memberOffline, intact(short()), otherDown}, soon(2)},
		"the other member is down":       {[]Replica{completeDown, intact(short()), other(short())}, soon(2)},
		"no second replica runs":         {[]Replica{completeDown, intact(short()), otherDown}, winners{-1, -1, 2, 2, 2, 2}},
		"the member is in doubt":         {[]Replica{completeDown, inDoubt(short()), leftEarlier(short())}, winners{-1, -1, 2, 2, 2, 2}},
		"two members are in doubt":       {[]Replica{completeDown, inDoubt(short()), inDoubt(long())}, winners{-1, -1, 3, 3, 3, 3}},
		"one of two is in doubt":         {[]Replica{completeDown, inDoubt(short()), intact(long())}, soon(3)},
		"the second replica was emptied": {[]Replica{completeDown, intact(short()), other(lost(logOf(0)))}, winners{-1, -1, 2, 2, 2, 2}},
		"it never had a log":             {[]Replica{completeDown, intact(short()), other(unused().Log)}, soon(2)},
		"two members never had a log":    {[]Replica{completeDown, unused(), unused()}, winners{-1, 2, 2, -1, 2, 2}},
		"one that left earlier is back":  {[]Replica{completeDown, intact(long()), leftEarlier(short())}, soon(2)},
		"it has lost records since": {
			[]Replica{completeDown, intact(long()), leftEarlier(lost(short()))}, soon(2),
		},
		"it shows that the member was rolled back": {
			[]Replica{completeDown, intact(short()), leftEarlier(logOf(2, 1, 1))}, winners{-1, -1, 3, 3, 3, 3},
		},
		"the other member is opening its log": {
			[]Replica{in(Starting, memberDown), intact(long()), leftEarlier(short())}, winners{-1, -1, -1, -1, 2, 2},
		},
		"only two that left earlier are back": {
			[]Replica{memberDown, leftEarlier(long()), leftEarlier(short())}, winners{-1, -1, -1, 2, 2, 2},
		},
		"it has more, and has gone":    {[]Replica{in(Down, intact(long())), intact(short())}, winners{-1, -1, 2, 2, 2, 2}},
		"a replica is about to answer": {[]Replica{intact(short()), starting}, winners{-1, 1, 1, -1, 1, 1}},
		"a member is about to answer":  {[]Replica{intact(short()), in(Starting, memberDown)}, winners{-1, -1, -1, -1, 1, 1}},
	} {
		e := electionOf(c.replicas...)
		got := winners{careful: e.Winner(Careful), unclean: e.Winner(Unclean), forced: e.Winner(Forced)}
		e.AnswersOverdue = true
		got.overdue, got.uncleanOverdue = e.Winner(Careful), e.Winner(Unclean)
		if e.WaitHasLimit() {
			e.WaitLeftMs = 0
		}
		if got.afterWait = e.Winner(Careful); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestOneMemberWaitsIfOthersMayHaveLeftForNothing(t *testing.T) {
	e := electionOf(intact(logOf(0, 1)), otherDown)
	e.AnswersOverdue, e.MembersUnknown = true, true
	if leader := e.Winner(Careful); leader >= 0 || !e.WaitHasLimit() {
		t.Errorf("broker %d is elected, and the wait has a limit: %v", leader, e.WaitHasLimit())
	}
}

// keeps I5
func TestLoss(t *testing.T) {
	cut := lost(logOf(1, 1))
	cut.CommittedTo = 3
	none := Risk{NoLoss, -1, -1, -1}
	for name, c := range map[string]struct {
		replicas []Replica
		want     Risk
	}{
		"all have answered":             {[]Replica{intact(logOf(0, 1)), other(logOf(0, 1, 2))}, none},
		"none has fsynced":              {[]Replica{member(logOf(0, 1)), member(logOf(0, 1))}, Risk{PossibleLoss, 1, -1, 1}},
		"all are in doubt":              {[]Replica{inDoubt(logOf(0, 1)), inDoubt(logOf(0, 1))}, Risk{PossibleLoss, 1, -1, 1}},
		"none ever had a log":           {[]Replica{unused(), unused()}, none},
		"the only member is in doubt":   {[]Replica{inDoubt(logOf(0, 1)), leftEarlier(logOf(0, 1))}, Risk{PossibleLoss, 1, -1, 1}},
		"the winner has some of them":   {[]Replica{member(cut), other(logOf(1, 1, 1))}, Risk{CertainLoss, 2, 3, 1}},
		"two members are intact":        {[]Replica{completeDown, intact(logOf(0, 1)), intact(logOf(0, 1))}, none},
		"a member is away":              {[]Replica{memberDown, intact(logOf(1, 1, 1))}, Risk{PossibleLoss, 2, -1, 2}},
		"only a deposed leader is back": {[]Replica{other(logOf(1, 1, 1, 1)), memberDown}, Risk{PossibleLoss, 1, -1, 1}},
		"no member has its log":         {[]Replica{member(lost(logOf(0))), other(logOf(2, 1, 1))}, Risk{PossibleLoss, 2, -1, 2}},
		"a longer log is not live":      {[]Replica{in(Down, member(logOf(3, 1, 1, 1))), other(logOf(1, 1))}, Risk{CertainLoss, 1, 3, 1}},
		"a conflicting log is not live": {
			[]Replica{in(Down, member(logOf(2, 1, 2))), other(logOf(1, 1, 1, 1))}, Risk{CertainLoss, 1, 2, 1},
		},
		"a log that an older release gave up": {[]Replica{intact(logOf(2, 1, 3)), other(logOf(4, 1, 1, 1, 1))}, none},
		"the only member was rolled back":     {[]Replica{intact(logOf(1, 1)), other(logOf(2, 1, 1, 1))}, Risk{PossibleLoss, 2, -1, 2}},
		"every log has lost its tail":         {[]Replica{member(cut), member(logOf(1, 1))}, Risk{CertainLoss, 1, 3, 1}},
	} {
		if got := *electionOf(c.replicas...).Status().Loss; got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// An unclean election in epoch 3 chose a log of one record, and has recorded the loss of the others. keeps I5
func TestARestoredDiskReportsNoLossAgain(t *testing.T) {
	e := electionOf(intact(logOf(4, 1, 1, 1, 1)), intact(logOf(1, 1, 3)), intact(logOf(1, 1, 3)))
	e.UncleanEpoch, e.UncleanEnd = 3, 1
	if s := e.Status(); s.Best != 2 || s.Loss.Kind != NoLoss {
		t.Errorf("broker %d wins with the loss %+v", s.Best, s.Loss)
	}
}

// Below metadata.DirectoriesLevel, a replica on a new disk does not know that it has lost its log. keeps I5
func TestAMemberWithoutTheElectedLogDoesNotVouch(t *testing.T) {
	e := electionOf(member(logOf(0)), other(logOf(1, 1)))
	e.UncleanEpoch, e.UncleanEnd = 3, 2
	if s := e.Status(); s.Best != 2 || s.Loss.Kind != PossibleLoss {
		t.Errorf("broker %d wins with the loss %+v", s.Best, s.Loss)
	}
}

func TestExplanation(t *testing.T) {
	e := electionOf(member(logOf(1, 1, 1, 1)), other(logOf(1, 1, 5)), memberDown)
	e.WaitLeftMs = 90_000
	want := []string{
		"Broker 1: live; last epoch 1, log end offset 3; was in sync; the last leader.",
		"Broker 2: live; last epoch 5, log end offset 2; was not in sync.",
		"Broker 3: down; has not described its log; was in sync.",
		"The election waits for broker 3, for another 1m30s (unclean.recovery.timeout.ms).",
		"Electing now would make broker 2 the leader, and drop the offsets 1 to 2 of broker 1 " +
			"and whatever else broker 3 has.",
		"Possible loss: broker 3 may have acknowledged records from offset 2 on, which would be lost.",
	}
	if got := e.Status().Explanation; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestALogReachesItsOwnPositions(t *testing.T) {
	var epochs []Epoch
	for epoch := range Epoch(2 * epochsMax) {
		epochs = append(epochs, epoch)
	}
	for highWatermark := range Offset(len(epochs)) {
		if l := logOf(highWatermark, epochs...); !l.reaches(l.committed()) || !l.reaches(l.last()) {
			t.Errorf("a log with the high watermark %d does not reach that or its end", highWatermark)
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
