package admin

import (
	"fmt"
	"testing"
)

func TestTheTimelineShowsAnEventOnceForAllReplicas(t *testing.T) {
	var events []StorageEvent
	for _, node := range []int32{3, 1, 2} {
		for _, partition := range []string{"t-1-0", "t-1-1"} {
			events = append(events, StorageEvent{Partition: partition, Kind: "roll", Node: &node},
				StorageEvent{Partition: partition, Kind: "delete-segment", Cause: fmt.Sprint("cause ", node), Node: &node})
		}
	}
	events = append(events, StorageEvent{Partition: "t-2-0", Kind: "delete-segment"}, StorageEvent{Kind: "disk-full", Cause: "a"}, StorageEvent{Kind: "disk-full", Cause: "b"})
	const want = "[{0 delete-segment t-1-0 2 [1 2 3] cause 3} {0 delete-segment t-2-0 1 [] } {0 disk-full  0 [] a} {0 disk-full  0 [] b}]"
	if got := fmt.Sprint(summarize(events)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
