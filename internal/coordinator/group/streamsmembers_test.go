package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
)

type streamsBeat = kmsg.StreamsGroupHeartbeatRequest

func TestStreamsMemberIsDescribedWithTheTasksThatItRevokes(t *testing.T) {
	w := newWorld(t)
	w.image = imageOf(t, "orders:4", "counts:4")
	a, b := &thread{w: w, id: "a", process: "p"}, &thread{w: w, id: "b", process: "q"}
	for _, m := range []*thread{a, a, b} {
		m.beat()
		w.pass(4 * time.Second)
	}
	described := func() int { return len(w.s.Streams.Describe("app").Members[0].Assignment.ActiveTasks[0].Partitions) }
	a.beat()
	w.want("tasks that it keeps, and described ones", fmt.Sprint(len(a.tasks), described()), "2 4")
	a.beat()
	w.want("described after the revocation", described(), 2)
}

func TestStaticStreamsMemberRejoins(t *testing.T) {
	w := newWorld(t)
	join := func(id, instance string, rack *string) int16 {
		return (&thread{w: w, id: id}).send(func(r *streamsBeat) { r.InstanceID, r.RackID = &instance, rack }).Response.ErrorCode
	}
	w.want("join", join("a", "0", new("east")), 0)
	w.want("with another instance id", join("a", "1", nil), kerr.InvalidRequest.Code)
	(&thread{w: w, id: "a", epoch: core.StaticLeaveEpoch}).send(func(r *streamsBeat) { r.InstanceID = new("0") })
	w.want("its successor", join("b", "0", nil), 0)
	w.want("rack", core.Text(w.s.Streams.Describe("app").Members[0].RackID), "")
}

func TestStreamsTopologiesAreCompared(t *testing.T) {
	w := newWorld(t)
	join := func(epoch int32, groups ...[]int16) int16 {
		return (&thread{w: w, id: "a"}).send(func(r *streamsBeat) {
			r.Topology.Epoch = epoch
			s := &r.Topology.Subtopologies[0]
			s.SourceTopics = []string{"a", "b", "c", "d"}
			for _, indexes := range groups {
				s.CopartitionGroups = append(s.CopartitionGroups,
					kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{SourceTopics: indexes})
			}
		}).Response.ErrorCode
	}
	w.want("the first", join(0, []int16{1, 0}, []int16{2, 3}), 0)
	w.want("in another order", join(0, []int16{3, 2}, []int16{0, 1}), 0)
	w.want("other joins", join(0, []int16{0, 2}, []int16{1, 3}), kerr.StreamsInvalidTopologyEpoch.Code)
	w.want("a higher epoch", join(1), kerr.InvalidRequest.Code)
	w.want("a negative epoch", join(-1), kerr.StreamsInvalidTopology.Code)
}
