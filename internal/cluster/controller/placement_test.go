package controller

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

func TestPlacementSpreadsALeadersFailure(t *testing.T) {
	for _, c := range []struct{ brokers, factor int }{{3, 2}, {3, 3}, {4, 3}, {6, 3}} {
		var recs []kmeta.Record
		for id := range int32(c.brokers) {
			recs = append(recs, &kmeta.RegisterBrokerRecord{BrokerID: id})
		}
		img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(recs, 10, 1)
		if err != nil {
			t.Fatal(err)
		}
		const even = 200
		assignments, err := place(img, even*c.brokers*(c.brokers-1), c.factor)
		if err != nil {
			t.Fatal(err)
		}
		pairs := map[[2]int32]int{}
		for _, replicas := range assignments {
			pairs[[2]int32(replicas)]++
		}
		for pair, n := range pairs {
			if n > even*3/2 {
				t.Errorf("%+v: %d partitions begin with %v, want about %d", c, n, pair, even)
			}
		}
	}
}
