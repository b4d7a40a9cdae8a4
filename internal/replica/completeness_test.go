package replica

import (
	"os"
	"slices"
	"strings"
	"testing"
)

var (
	stateNames = []string{"complete", "overstated", "lost", "awaitingLeader", "leftOver"}
	eventNames = []string{
		"foundLoss", "foundLossInUse", "refilled", "newEpoch", "assignedAnew", "assignmentKept", "emptied",
		"counted", "candidate", "setAside", "following", "soleLeader",
	}
	places = []event{counted, candidate, setAside, following, soleLeader}
)

// The table that a reader checks is the comment, so the test reads it from there.
func TestCompletenessFollowsItsTable(t *testing.T) {
	source, err := os.ReadFile("completeness.go")
	if err != nil {
		t.Fatal(err)
	}
	var rows [][]string
	for line := range strings.Lines(string(source)) {
		if row, ok := strings.CutPrefix(line, "//\t"); ok {
			rows = append(rows, strings.Fields(row))
		}
	}
	if !slices.Equal(rows[0], stateNames) || len(rows)-1 != int(soleLeader)+1 || len(stateNames) != int(leftOver)+1 {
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

// restarted returns the state after a restart that finds the replica at the same place.
func restarted(before completeness, place event) completeness {
	c := complete.next(newEpoch)
	if before == leftOver {
		c = c.next(assignedAnew)
	}
	if before.duties(place).marked {
		c = c.next(foundLoss)
	}
	return c.next(place)
}

// A replica that lost records must not serve while the metadata counts it, or offer its directory to an election. keeps I6, I9
func TestARestartForgetsNoLoss(t *testing.T) {
	wantAfterLoss := map[event]completeness{counted: lost, candidate: lost, setAside: awaitingLeader, following: complete, soleLeader: complete}
	for before := range leftOver + 1 {
		for _, place := range places {
			want := wantAfterLoss[place]
			if before == complete || before == leftOver {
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
	for _, from := range []completeness{complete, overstated, lost, awaitingLeader} {
		for _, loss := range []event{foundLoss, foundLossInUse} {
			want := duties{marked: true, offline: true, directory: reportLost}
			if got := from.next(loss).next(counted).duties(counted); got != want {
				t.Errorf("%s after %s has the duties %+v", stateNames[from], eventNames[loss], got)
			}
		}
	}
}
