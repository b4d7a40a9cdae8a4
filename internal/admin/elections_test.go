package admin

import (
	"testing"

	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/storage"
)

func TestDiskIsBlamedOnlyIfTheControllerHasAnswered(t *testing.T) {
	tp := storage.TopicPartition{Topic: "t"}
	election := logelection.Election{Replicas: []logelection.Replica{{Broker: 1, Log: &logelection.Log{Lost: true}}, {Broker: 2}}}
	answered := openElections{byPartition: map[storage.TopicPartition]*logelection.Status{tp: new(election.Status())}}
	for _, c := range []struct {
		open   openElections
		broker int32
		want   string
	}{
		{answered, 1, stateHeldBack},
		{answered, 2, history.Disk},
		{openElections{unknown: "timed out"}, 1, stateOfflineUnknown},
	} {
		if got := c.open.offlineState(tp, c.broker); got != c.want {
			t.Errorf("broker %d: %q, want %q", c.broker, got, c.want)
		}
	}
}
