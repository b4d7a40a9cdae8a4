package admin

import (
	"net/http/httptest"
	"testing"

	"github.com/quire-log/quire/internal/coordinator/group"
)

func TestGroupsInUseAreMeasuredFirst(t *testing.T) {
	all := []group.Summary{
		{Name: "old", Topics: 1, Partitions: 1, LastCommitMs: 2},
		{Name: "huge", Topics: 1, Partitions: 100, LastCommitMs: 9},
		{Name: "recent", Topics: 1, Partitions: 3, LastCommitMs: 3},
		{Name: "live", Topics: 2, Partitions: 2, LastCommitMs: 1, HasMembers: true},
	}
	chosen, partitions := lagScope{partitionsMax: 10, topicsMax: 3}.choose(all)
	if len(chosen) != 2 || chosen[0].Name != "live" || chosen[1].Name != "recent" || partitions != 5 {
		t.Errorf("chose %+v with %d partitions", chosen, partitions)
	}
}

func TestALongListIsEncodedLikeAShortOne(t *testing.T) {
	type object struct {
		Rows []Position
		Note string
	}
	for n := range 3 {
		rows, want, got := make([]Position, n), httptest.NewRecorder(), httptest.NewRecorder()
		writeJSON(want, object{rows, "[]"})
		writeLongJSON(got, object{[]Position{}, "[]"}, rows)
		if got.Body.String() != want.Body.String() {
			t.Errorf("got %s, want %s", got.Body, want.Body)
		}
	}
}
