package history

import "testing"

func TestFlappingReplicaDoesNotDisplaceOtherCauses(t *testing.T) {
	all := Events{{Broker: 1, Kind: Elected}, {Broker: 2, Kind: Left, Cause: Disk}}
	for range 100 {
		all = all.with(Event{Broker: 3, Kind: Left, Cause: Lag}).with(Event{Broker: 3, Kind: Joined})
	}
	if len(all) != eventsMax || all.Election() == nil || all.Departure(2) == nil || all.Departure(3) != nil || all.Departure(1) != nil {
		t.Fatalf("%+v", all)
	}
}
