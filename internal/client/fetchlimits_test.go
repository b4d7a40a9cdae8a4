package client

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
)

func pollOf(p kgo.FetchPartition) kgo.Fetches {
	return kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "t", Partitions: []kgo.FetchPartition{p}}}}}
}

func fragmentPoll() kgo.Fetches {
	cut := &kmsg.FetchResponseTopicPartition{RecordBatches: record.AppendGap(nil, 1)[:record.HeaderSize-1]}
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, cut, kgo.DefaultDecompressor(), nil)
	return pollOf(p)
}

func TestFetchLimitsGrowOnlyUntilAFragmentedBatchFits(t *testing.T) {
	const limit, small, large = 1 << 20, 500, 3 << 20
	for name, c := range map[string]struct {
		respond func(round, room int) (whole int)
		want    int32
	}{
		"a backlog":                   {func(_, _ int) int { return small }, limit},
		"two of three responses cut":  {func(round, _ int) int { return round % 3 / 2 * small }, limit},
		"a long run of cut responses": {func(round, _ int) int { return round % 7 / 6 * small }, limit},
		"batches above the limit":     {func(_, room int) int { return min(room/large, 1) * large }, large},
	} {
		limits := fetchLimits{response: limit, partition: limit, fragments: map[TopicPartition]int{}}
		room := int32(limit)
		for round := range 21 {
			poll := fragmentPoll()
			if whole := c.respond(round, int(room)); whole > 0 {
				limits.noteBatch(whole - record.HeaderSize)
				poll = pollOf(kgo.FetchPartition{Records: []*kgo.Record{{}}})
			}
			if room = min(limits.notePoll(poll)); poll.Err() != nil {
				t.Fatalf("%s: %v", name, poll.Err())
			}
		}
		if room != c.want || len(limits.fragments) != 0 {
			t.Errorf("%s: a partition may have %d bytes, want %d", name, room, c.want)
		}
	}
}

func TestAFragmentUnderTheLargestLimitIsAnError(t *testing.T) {
	limits := fetchLimits{partition: 1, fragments: map[TopicPartition]int{}}
	room := int32(1)
	for range 100 {
		poll, wantError := fragmentPoll(), room == raisedLimitMax
		if _, room = limits.notePoll(poll); (poll.Err() != nil) != wantError {
			t.Fatalf("before a limit of %d: %v", room, poll.Err())
		}
	}
	if room != raisedLimitMax {
		t.Errorf("the limit is %d", room)
	}
}
