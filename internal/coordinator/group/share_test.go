package group

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/share"
)

func (w *world) shareBeat(id string, epoch int32, topics ...string) (out share.Heartbeat) {
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: "queue", MemberID: id, MemberEpoch: epoch, SubscribedTopicNames: topics}
	w.do(w.s.Shares.Heartbeat(w.now, Client{ID: "c"}, req, func(h share.Heartbeat) { out = h }))
	return out
}

// The record types and their order are those of Kafka 4.3.1.
func TestShareGroupLifecycle(t *testing.T) {
	w := newWorld(t)
	seen := 0
	wrote := func(step string, want ...byte) {
		t.Helper()
		var got []byte
		for _, e := range w.log[seen:] {
			got = append(got, e.Key[1])
		}
		if seen = len(w.log); !slices.Equal(got, want) {
			t.Fatalf("%s wrote types %v, want %v", step, got, want)
		}
	}
	if h := w.shareBeat("a", 0, "orders"); !h.Initialize || h.Response.MemberEpoch != 2 || len(h.Response.Assignment.TopicPartitions) != 0 {
		t.Fatalf("join: %+v", h.Response)
	}
	wrote("join", 10, 11, 13, 12, 14, 15)
	w.restart()
	if !w.shareBeat("a", 2).Initialize {
		t.Fatal("a new coordinator does not resume the initialization")
	}
	work := w.s.Shares.Uninitialized("queue")
	keep := func(got share.Work) { work = got }
	w.do(w.s.Shares.EndInitialize("queue", work.Partitions, keep))
	wrote("initialization", 15)
	w.pass(5 * time.Second)
	for range 2 { // the first response is lost
		if h := w.shareBeat("a", 2); h.Initialize || h.Response.MemberEpoch != 3 || len(h.Response.Assignment.TopicPartitions[0].Partitions) != 4 {
			t.Fatalf("assignment: %+v", h.Response)
		}
	}
	wrote("assignment", 11, 13, 12, 14)

	w.s.config.Share.MaxSize = 1
	all := func(string) bool { return true }
	w.do(w.s.Shares.BeginDelete("queue", all, keep))
	for name, c := range map[string][2]int16{
		"old epoch":      {w.shareBeat("a", 1).Response.ErrorCode, kerr.FencedMemberEpoch.Code},
		"future epoch":   {w.shareBeat("a", 4).Response.ErrorCode, kerr.FencedMemberEpoch.Code},
		"unknown member": {w.shareBeat("b", 3).Response.ErrorCode, kerr.UnknownMemberID.Code},
		"no topics":      {w.shareBeat("b", 0).Response.ErrorCode, kerr.InvalidRequest.Code},
		"full":           {w.shareBeat("b", 0, "orders").Response.ErrorCode, kerr.GroupMaxSizeReached.Code},
		"delete":         {work.Code, kerr.NonEmptyGroup.Code},
		"OffsetFetch":    {w.s.OffsetFetch(w.now, &kmsg.OffsetFetchRequestGroup{Group: "queue"}, 8, false).ErrorCode, 0},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: code %d, want %d", name, c[0], c[1])
		}
	}
	w.restart()
	w.pass(time.Hour)
	wrote("session timeout", 14, 13, 10, 11)
	if w.do(w.s.Shares.BeginDelete("queue", all, keep)); len(work.Partitions) != 4 {
		t.Fatalf("state to delete: %+v", work)
	}
	w.do(w.s.DeleteGroup(w.now, "queue", func(int16) {}))
	wrote("deletion", 15, 12, 15, 11)
	if w.restart(); len(w.s.groups) != 0 {
		t.Error("the group is back after a restart")
	}
}
