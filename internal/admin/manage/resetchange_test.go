package manage

import (
	"errors"
	"testing"

	"github.com/quire-log/quire/internal/client"
)

func TestAPlanNeverMovesAPartitionAnotherWayThanItShowed(t *testing.T) {
	p := client.TopicPartition{Topic: "t"}
	for name, c := range map[string]struct {
		from    *int64
		to, now int64
		want    string
	}{
		"no change, and the group works on": {new(int64(5)), 5, 205, "stays"},
		"no change, and a rewind meanwhile": {new(int64(5)), 5, 0, "stays"},
		"a skip":                            {new(int64(5)), 9, 5, "commits"},
		"a skip that is partly done":        {new(int64(5)), 9, 7, "commits"},
		"a skip that is done":               {new(int64(5)), 9, 9, "stays"},
		"a skip that the group has passed":  {new(int64(5)), 9, 10, "notes"},
		"a skip after a rewind":             {new(int64(5)), 9, 4, "fails"},
		"a skip after a deletion":           {new(int64(5)), 9, -1, "fails"},
		"a rewind":                          {new(int64(5)), 2, 205, "commits"},
		"a rewind after a larger one":       {new(int64(5)), 2, 1, "fails"},
		"a first commit":                    {new(int64(-1)), 0, -1, "commits"},
		"a first commit that came too late": {new(int64(-1)), 3, 8, "notes"},
		"without a preview":                 {nil, 5, 205, "commits"},
	} {
		committed := map[client.TopicPartition]int64{}
		if c.now >= 0 {
			committed[p] = c.now
		}
		pending, err := Pending([]OffsetChange{{client.PartitionOffset{TopicPartition: p, Offset: c.to}, c.from}}, committed)
		got := "stays"
		switch {
		case errors.As(err, new(*StalePlanError)):
			got = "fails"
		case len(pending.Notes) > 0:
			got = "notes"
		case len(pending.Changes) > 0:
			got = "commits"
		}
		if got != c.want {
			t.Errorf("%s: it %s, want that it %s", name, got, c.want)
		}
	}
}
