package admin

import (
	"testing"

	"github.com/quire-log/quire/internal/storage"
)

func TestWhyAnOffsetIsMissing(t *testing.T) {
	n := &Observer{storageEvents: new(storage.EventRing)}
	tp := storage.TopicPartition{Topic: "t"}
	for _, q := range []struct {
		event  storage.Event
		offset int64
		reason string
	}{
		{storage.Event{Partition: tp, Kind: "recover", Offset: 60, Cause: "bytes cut"}, 70, goneByTruncate},
		{storage.Event{Partition: tp, Kind: "recover", Offset: 80, Cause: "bytes cut"}, 50, neverExisted},
		{storage.Event{Partition: tp, Kind: "delete-log", Offset: -1, Cause: "deleted"}, 70, goneWithTopic},
		{storage.Event{Partition: tp, Kind: "log-start", Offset: 9, Cause: "retention.ms"}, 8, goneByRetention},
		{storage.Event{Partition: tp, Kind: "log-start", Offset: 20, MovedBy: storage.MovedByRequest}, 19, goneByRequest},
		{storage.Event{Partition: tp, Kind: "log-start", Offset: 30, MovedBy: storage.MovedByLeader}, 29, goneLongAgo},
	} {
		n.storageEvents.Add(q.event)
		start := int64(8)
		if q.event.Kind == storage.EventLogStart {
			start = int64(q.event.Offset)
		}
		if reason, cause := n.whyMissing(tp, q.offset, start, 10); reason != q.reason || cause == "" {
			t.Errorf("%+v: %s, %s", q, reason, cause)
		}
	}
	if reason, _ := n.whyMissing(storage.TopicPartition{Topic: "other"}, 1, 5, 10); reason != goneLongAgo {
		t.Error(reason)
	}
}
