package rest

import (
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestRecordsOfALeaderThatIgnoredTheTextAreLeftOut(t *testing.T) {
	s := &search{topic: &metadata.Topic{Name: "t"}, cursor: cursor{}, limit: 10, text: newTextSearch("x", false)}
	found := must.Get(s.join([]*run{
		{Partition: 0, Next: 1, End: 1, Records: []recordView{{Partition: 0}}, SearchedText: true},
		{Partition: 1, Next: 1, End: 1, Records: []recordView{{Partition: 1}}},
	}, Gaps{})).(searchResult)
	if len(found.Records) != 1 || found.Records[0].Partition != 0 || found.Cursor != "0:1" {
		t.Errorf("the records are %+v, and the cursor is %q", found.Records, found.Cursor)
	}
	if !slices.Equal(found.Missing, []string{"t-1: " + olderLeader}) {
		t.Errorf("missing: %q", found.Missing)
	}
}
