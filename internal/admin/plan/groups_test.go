package plan

import (
	"testing"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
)

func TestARewindBelowTheLogsStartGoesToThatStart(t *testing.T) {
	p := client.TopicPartition{Topic: "t"}
	rewind := manage.OffsetChange{PartitionOffset: client.PartitionOffset{TopicPartition: p}, From: new(int64(100))}
	now := map[client.TopicPartition]int64{p: 900}
	r := Reset{Moves: []Move{newMove(rewind, now, log{start: 200, end: 1000})}}
	if pending, err := manage.Pending(r.Changes(), now); err != nil || len(pending.Changes) != 1 || pending.Changes[0].Offset != 200 {
		t.Errorf("%+v, %v", pending, err)
	}
}
