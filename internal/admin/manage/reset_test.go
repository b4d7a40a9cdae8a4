package manage

import (
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/client"
)

func TestResetPlanner(t *testing.T) {
	const start, end, recent = 10, 20, 15 // of both partitions; only the first has a recent record
	first, second := client.TopicPartition{Topic: "t"}, client.TopicPartition{Topic: "t", Partition: 1}
	planner := ResetPlanner{ListOffsets: func(partitions []client.TopicPartition, timestamp int64) (map[client.TopicPartition]int64, error) {
		offsets := map[client.TopicPartition]int64{}
		for _, p := range partitions {
			switch {
			case timestamp == client.OffsetSpecs["earliest"]:
				offsets[p] = start
			case timestamp == client.OffsetSpecs["latest"]:
				offsets[p] = end
			case p == first:
				offsets[p] = recent
			default:
				offsets[p] = -1
			}
		}
		return offsets, nil
	}}
	both := []client.TopicPartition{first, second}
	committed := []client.CommittedOffset{{TopicPartition: first, Offset: 12}}
	for _, c := range []struct {
		reset      Reset
		partitions []client.TopicPartition
		want       []int64 // nil: it fails
	}{
		{Reset{ResetToEarliest, 0}, both, []int64{start, start}},
		{Reset{ResetToLatest, 0}, both, []int64{end, end}},
		{Reset{ResetToTime, 1000}, both, []int64{recent, end}},
		{Reset{ResetToOffset, 99}, both, []int64{end, end}},
		{Reset{ResetToCurrent, 0}, both, []int64{12, end}},
		{Reset{ResetShift, 1}, both[:1], []int64{13}},
		{Reset{ResetShift, -5}, both[:1], []int64{start}},
		{Reset{ResetShift, 1}, both, nil},
	} {
		rows, err := planner.Plan(c.reset, c.partitions, committed)
		var got []int64
		for _, row := range rows {
			got = append(got, row.Offset)
		}
		if !slices.Equal(got, c.want) || (err != nil) != (c.want == nil) {
			t.Errorf("%+v: %v, %v; want %v", c.reset, got, err, c.want)
		}
	}
}
