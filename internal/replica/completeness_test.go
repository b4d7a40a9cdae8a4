package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/tables"
)

var (
	stateNames = []string{"complete", "overstated", "lost", "awaitingLeader", "catchingUp"}
	eventNames = []string{
		"foundLoss", "foundLossInUse", "refilled", "newEpoch",
		"counted", "candidate", "setAside", "following", "soleLeader",
	}
	places = []event{counted, candidate, setAside, following, soleLeader}
)

// The table that a reader checks is the comment, so the test reads it from there.
func TestCompletenessFollowsItsTable(t *testing.T) {
	rows := tables.Read(t, "completeness.go", "completeness")
	if !slices.Equal(rows[0], stateNames) || len(rows)-1 != int(soleLeader)+1 || len(stateNames) != int(catchingUp)+1 {
		t.Fatalf("the table does not have every state and event: %q", rows)
	}
	for e, row := range rows[1:] {
		if row[0] != eventNames[e] || len(row) != 1+len(stateNames) {
			t.Fatalf("the row of %s is %q", eventNames[e], row)
		}
		for from, want := range row[1:] {
			if want == "." {
				want = stateNames[from]
			}
			if got := stateNames[completeness(from).next(event(e))]; got != want {
				t.Errorf("%s after %s is %s, and %s by the table", stateNames[from], row[0], got, want)
			}
		}
	}
}

func TestDutiesFollowTheirTable(t *testing.T) {
	rows := tables.Read(t, "completeness.go", "duties returns")
	if !slices.Equal(rows[0], stateNames) || len(rows)-1 != len(places) {
		t.Fatalf("the table does not have every state and place: %q", rows)
	}
	for i, place := range places {
		got := []string{eventNames[place]}
		for state := range catchingUp + 1 {
			d := state.duties(place)
			cell := []string{"real", "lost", "afterSurvey"}[d.directory]
			if d.offline {
				cell = "O," + cell
			}
			if d.marked {
				cell = "M," + cell
			}
			got = append(got, cell)
		}
		if !slices.Equal(got, rows[1+i]) {
			t.Errorf("the duties are %q, and %q by the table", got, rows[1+i])
		}
	}
}

func TestReviewFollowsItsTables(t *testing.T) {
	names := func(events ...event) string {
		var all []string
		for _, e := range events {
			all = append(all, eventNames[e])
		}
		return strings.Join(all, " ")
	}
	tables.Check(t, tables.Read(t, "review.go", "place"), 5, func(is map[string]bool) string {
		return names(standing{is["withOthers"], is["leads"], is["hasLeader"], is["recordable"], is["recorded"]}.place())
	})
	tables.Check(t, tables.Read(t, "review.go", "events returns those of the"), 4, func(is map[string]bool) string {
		return names(openedLog{is["shorter"], is["usedInEpoch"], is["lostOnDisk"], is["recreated"]}.events()...)
	})
}

// restarted returns the state after a restart that finds the replica at the same place.
func restarted(before completeness, place event) completeness {
	c := complete.next(newEpoch)
	if before.duties(place).marked {
		c = c.next(foundLoss)
	}
	return c.next(place)
}

// A replica that lost records must not serve while the metadata counts it, or offer its directory to an election. keeps I6, I9
func TestARestartForgetsNoLoss(t *testing.T) {
	wantAfterLoss := map[event]completeness{
		counted: lost, candidate: lost, setAside: awaitingLeader, following: catchingUp, soleLeader: complete,
	}
	for before := range catchingUp + 1 {
		for _, place := range places {
			want := wantAfterLoss[place]
			if before == complete {
				want = before
			}
			if got := restarted(before, place); got != want {
				t.Errorf("%s and %s is %s after a restart, want %s", stateNames[before], eventNames[place], stateNames[got], stateNames[want])
			}
		}
	}
}

// keeps I6, I15
func TestACountedReplicaThatLostRecordsIsOfflineAndReported(t *testing.T) {
	for _, from := range []completeness{complete, overstated, lost, awaitingLeader, catchingUp} {
		for _, loss := range []event{foundLoss, foundLossInUse} {
			want := duties{marked: true, offline: true, directory: reportLost}
			if got := from.next(loss).next(counted).duties(counted); got != want {
				t.Errorf("%s after %s has the duties %+v", stateNames[from], eventNames[loss], got)
			}
		}
	}
}
