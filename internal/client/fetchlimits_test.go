package client

import "testing"

func TestFetchLimitsGrowOnlyUntilAFragmentedBatchFits(t *testing.T) {
	const limit, small, large = 1 << 20, 500, 3 << 20
	for name, c := range map[string]struct {
		respond func(round, room int) (whole, fragment int)
		want    int32
	}{
		"a quiet topic": {func(_, _ int) (int, int) { return 0, 100 }, limit},
		"a backlog":     {func(_, room int) (int, int) { return room - small, small }, limit},
		"each large batch is cut once": {func(round, room int) (int, int) {
			if round%2 == 0 {
				return small, room - small
			}
			return room, 0
		}, limit},
		"a batch is cut in each response": {func(_, room int) (int, int) {
			if room < large {
				return small, room
			}
			return small + large, 0
		}, 4 * limit},
	} {
		limits := fetchLimits{partition: limit}
		var room int32
		for round := range 10 * judgedResponses {
			response, partition := limits.resize(limit)
			room = min(response, partition)
			whole, fragment := c.respond(round, int(room))
			limits.noteResponse(whole + fragment)
			limits.noteBatch(whole)
		}
		if room != c.want || limits.grown.Load() != (room > limit) {
			t.Errorf("%s: a partition may have %d bytes, want %d", name, room, c.want)
		}
	}
}
