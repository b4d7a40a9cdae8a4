package admin

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/offsets"
)

// movedGroups has one offset, which got its value some time ago.
type movedGroups struct {
	Groups
	ago time.Duration
}

func (g movedGroups) Moves(string) ([]offsets.Move, bool) {
	return []offsets.Move{{Topic: "t", Offset: 5, AtMs: time.Now().Add(-g.ago).UnixMilli()}}, true
}

func TestWhenAGroupIsStuck(t *testing.T) {
	type state struct {
		GroupLag
		movedAgo time.Duration
		members  int
		assigned []string
	}
	for name, c := range map[string]struct {
		change func(*state)
		want   bool
	}{
		"on a record":                {func(*state) {}, true},
		"in a rebalance":             {func(s *state) { s.assigned = nil }, true},
		"working off a backlog":      {func(s *state) { s.movedAgo = 0 }, false},
		"a new record, after a lull": {func(s *state) { s.WaitSeconds = new(1.0) }, false},
		"behind an open transaction": {func(s *state) { s.LastStable = 6 }, false},
		"without members":            {func(s *state) { s.members = 0 }, false},
		"on a topic that it left":    {func(s *state) { s.assigned = []string{"other"} }, false},
		"a share group":              {func(s *state) { s.Share = true }, false},
	} {
		unread := Unread{LastStable: 9, LogEnd: 9, Records: 3, First: 6, WaitSeconds: new(600.0)}
		s := state{GroupLag{Topic: "t", Committed: 5, Unread: unread}, time.Hour, 1, []string{"t"}}
		c.change(&s)
		lags := []GroupLag{s.GroupLag}
		(&LagMeter{groups: movedGroups{ago: s.movedAgo}}).addStuckTimes("g", lags)
		if got := lags[0].IsStuck(s.members, s.assigned); got != c.want || (got && lags[0].NextRecord() != 6) {
			t.Errorf("%s: stuck is %v in %+v", name, got, lags[0])
		}
	}
}
