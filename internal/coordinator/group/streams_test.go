package group

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/streams"
	"github.com/quire-log/quire/internal/coordinator/group/streams/topology"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A thread is a member of the streams group "app", which counts "orders".
type thread struct {
	w           *world
	id, process string
	epoch       int32
	tasks       topology.Tasks
}

func (m *thread) send(change ...func(*kmsg.StreamsGroupHeartbeatRequest)) (out streams.Heartbeat) {
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Group: "app", MemberID: m.id, MemberEpoch: m.epoch, ProcessID: &m.process, RebalanceTimeoutMillis: 20000,
		ActiveTasks: m.tasks.IDs(false), StandbyTasks: m.tasks.IDs(true), WarmupTasks: []kmsg.TaskIDs{},
	}
	if m.epoch == 0 {
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.process}
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"orders"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "counts"}}},
		}}
	}
	for _, f := range change {
		f(req)
	}
	m.w.do(m.w.s.Streams.Heartbeat(m.w.now, Client{}, req, func(h streams.Heartbeat) { out = h }))
	return out
}

func (m *thread) beat() streams.Heartbeat {
	h := m.send()
	if r := h.Response; r.ErrorCode != 0 {
		m.epoch, m.tasks = 0, nil
	} else if m.epoch = r.MemberEpoch; r.ActiveTasks != nil {
		m.tasks = topology.Requested(&kmsg.StreamsGroupHeartbeatRequest{ActiveTasks: r.ActiveTasks, StandbyTasks: r.StandbyTasks})
	}
	return h
}

func leaving(r *kmsg.StreamsGroupHeartbeatRequest) { r.MemberEpoch, r.Topology = core.LeaveEpoch, nil }

func TestStreamsGroupLifecycle(t *testing.T) {
	w := newWorld(t)
	state := func() string { return w.s.Streams.Describe("app").State }
	a, b := &thread{w: w, id: "a", process: "p"}, &thread{w: w, id: "b", process: "q"}
	classic := w.joiner("app")
	w.form(classic)
	w.want("joining a live classic group", a.beat().Response.ErrorCode, kerr.GroupIDNotFound.Code)
	classic.leave(3)
	w.want("commit", w.commit("app", "", -1, "orders", 0, 7), 0)

	w.want("partitions of the changelog", a.beat().Create[0].NumPartitions, 4)
	w.want("state", state(), "NotReady")
	w.image = imageOf(t, "orders:4", "counts:4")
	w.s.OnImage(w.now, &metadata.Delta{Created: []*metadata.Topic{w.image.Topic("counts")}})
	w.want("status", a.beat().Response.Status[0].StatusCode, topology.AssignmentDelayed)
	w.pass(3 * time.Second)
	w.want("partitions by endpoint", fmt.Sprint(a.beat().Response.PartitionsByUserEndpoint[0].ActivePartitions[0].Partitions), "[0 1 2 3]")
	w.want("state", state(), "Stable")
	w.want("another topology", b.send(func(r *kmsg.StreamsGroupHeartbeatRequest) { r.Topology.Epoch++ }).Response.ErrorCode, kerr.InvalidRequest.Code)
	w.want("a future epoch", a.send(func(r *kmsg.StreamsGroupHeartbeatRequest) { r.MemberEpoch++ }).Response.ErrorCode, kerr.FencedMemberEpoch.Code)

	old := a.epoch
	w.pass(time.Second)
	for _, m := range []*thread{b, a, a, b} {
		m.beat()
	}
	v9 := func(r *kmsg.OffsetCommitRequest) { r.Version = 9 }
	w.want("an old epoch, for a kept task", w.commit("app", "a", old, "orders", 1, 1, v9), 0)
	w.want("an old epoch, for a revoked task", w.commit("app", "a", old, "orders", 3, 1, v9), kerr.StaleMemberEpoch.Code)
	w.do(w.s.DeleteGroup(w.now, "app", func(code int16) { w.want("deleting a live group", code, kerr.NonEmptyGroup.Code) }))
	a.send(leaving, func(r *kmsg.StreamsGroupHeartbeatRequest) { r.ShutdownApplication = true })
	w.pass(time.Second)
	w.want("status", b.beat().Response.Status[0].StatusCode, topology.ShutdownApplication)
	w.pass(time.Minute)
	w.want("state after the session timeout", state(), "Empty")

	classic = w.joiner("app")
	w.form(classic)
	w.restart()
	offset, _ := w.committed("app", "orders", 0, false)
	w.want("offset after both conversions", offset, 7)
	classic.leave(3)
	a.epoch, a.tasks = 0, nil
	w.want("joining again", a.beat().Response.ErrorCode, 0)
	a.send(leaving)
	w.do(w.s.DeleteGroup(w.now, "app", func(code int16) { w.want("deleting", code, 0) }))
	w.restart()
	w.want("groups left", len(w.s.groups), 0)
}

// Through lost responses, departures and coordinator restarts, no task runs twice, and the group settles.
func TestStreamsTasksAreExclusive(t *testing.T) {
	plan := seeds.Plan{Default: 20, CI: 100, Long: 300}
	for _, seed := range plan.List() {
		r, w := rand.New(rand.NewPCG(seed, 0)), newWorld(t)
		w.image, w.config.Streams.Standbys = imageOf(t, "orders:7", "counts:7"), 1
		w.restart()
		var threads []*thread
		for i := range 5 {
			threads = append(threads, &thread{w: w, id: fmt.Sprint(i), process: fmt.Sprint(i % 3)})
		}
		for step := range 200 {
			w.pass(100 * time.Millisecond)
			switch m, action := threads[r.IntN(5)], r.IntN(20); {
			case step >= 150:
				threads[step%5].beat()
			case action == 0:
				w.restart()
			case action < 3:
				m.send(leaving)
				m.epoch, m.tasks = 0, nil
			case action < 6:
				m.send()
			default:
				m.beat()
			}
			seen, total := map[string]bool{}, 0
			for _, m := range threads {
				for task := range m.tasks {
					inProcess, active := fmt.Sprint(m.process, task.As(false)), fmt.Sprint(task)
					if total++; seen[inProcess] || seen[active] {
						t.Fatalf("seed %d, step %d: %v runs twice", seed, step, task)
					}
					seen[inProcess], seen[active] = true, !task.Standby
				}
			}
			if state := w.s.Streams.Describe("app").State; step == 199 && (state != "Stable" || total != 14) {
				t.Fatalf("seed %d: %s with %d tasks", seed, state, total)
			}
		}
	}
}

func TestStreamsStaticMember(t *testing.T) {
	w := newWorld(t)
	w.image, w.config.Streams.InitialDelay = imageOf(t, "orders:4", "counts:4"), 0
	w.restart()
	static := func(r *kmsg.StreamsGroupHeartbeatRequest) { r.InstanceID = new("i") }
	a, b := &thread{w: w, id: "a", process: "p"}, &thread{w: w, id: "b", process: "p"}
	a.epoch = a.send(static).Response.MemberEpoch
	w.want("a second member", b.send(static).Response.ErrorCode, kerr.UnreleasedInstanceID.Code)
	left := a.send(static, func(r *kmsg.StreamsGroupHeartbeatRequest) { r.MemberEpoch = core.StaticLeaveEpoch })
	w.want("the epoch of a member that will return", left.Response.MemberEpoch, core.StaticLeaveEpoch)
	w.restart()
	r := b.send(static, func(r *kmsg.StreamsGroupHeartbeatRequest) { r.UserEndpoint.Host = "elsewhere" }).Response
	w.want("the successor, without a rebalance", fmt.Sprint(r.MemberEpoch, r.ActiveTasks[0].Partitions), fmt.Sprint(a.epoch, " [0 1 2 3]"))
	w.want("the predecessor", a.send(static).Response.ErrorCode, kerr.FencedInstanceID.Code)
	w.restart()
	members := w.s.Streams.Describe("app").Members
	w.want("members", fmt.Sprint(len(members), members[0].MemberID, *members[0].InstanceID), "1bi")
	b.epoch = r.MemberEpoch
	b.send(static, func(r *kmsg.StreamsGroupHeartbeatRequest) { r.MemberEpoch = core.StaticLeaveEpoch })
	w.pass(time.Minute)
	w.want("state after the session timeout", w.s.Streams.Describe("app").State, "Empty")
}

func TestStreamsTagsAndTaskOffsets(t *testing.T) {
	w := newWorld(t)
	w.image, w.config.Streams.InitialDelay, w.config.Streams.RackTags = imageOf(t, "orders:4", "counts:4"), 0, "zone,rack"
	w.restart()
	a := &thread{w: w, id: "a", process: "p"}
	w.want("statuses for version 0", len(a.beat().Response.Status), 0)
	r := a.send(func(r *kmsg.StreamsGroupHeartbeatRequest) {
		r.Version, r.ClientTags = 1, []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "a"}}
		r.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0", Partition: 1, Offset: 7}, {SubtopologyID: "0", Offset: 5}}
	}).Response
	last := r.Status[len(r.Status)-1]
	w.want("status", last.StatusCode == topology.MissingClientTags && strings.Contains(last.StatusDetail, "[rack]"), true)
	a.epoch = r.MemberEpoch
	a.beat()
	w.want("the first task offset", w.s.Streams.Describe("app").Members[0].TaskOffsets[0].Offset, 5)
	twice := func(r *kmsg.StreamsGroupHeartbeatRequest) { r.TaskEndOffsets = make([]kmsg.TaskOffset, 2) }
	w.want("a task twice", a.send(twice).Response.ErrorCode, kerr.InvalidRequest.Code)
}

// Kafka's plug-in for topology descriptions needs its epochs when the cluster goes back. Other groups must not get the tags.
func TestStreamsKeepsDescriptionEpochs(t *testing.T) {
	w := newWorld(t)
	epochs := func() string {
		g := core.Find[*streams.Group](w.s.env.Directory, "app")
		return fmt.Sprint(g.StoredDescriptionTopologyEpoch, g.FailedDescriptionTopologyEpoch)
	}
	a, b := &thread{w: w, id: "a", process: "p"}, &thread{w: w, id: "b", process: "q"}
	a.beat()
	w.want("of a new group", epochs(), "-1 -1")
	byKafka := &kmeta.StreamsGroupMetadataValue{Epoch: 9, StoredDescriptionTopologyEpoch: 3, FailedDescriptionTopologyEpoch: 4}
	w.do(Effect{Records: []Record{core.NewRecord(&kmeta.StreamsGroupMetadataKey{GroupID: "app"}, byKafka, 0)}})
	b.beat()
	a.send(leaving)
	w.restart()
	w.want("after two rebalances", epochs(), "3 4")
}
