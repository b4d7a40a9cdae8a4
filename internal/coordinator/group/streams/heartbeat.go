package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/streams/topology"
	"github.com/quire-log/quire/internal/kmeta"
)

// A Heartbeat is the outcome of a heartbeat.
type Heartbeat struct {
	Response *kmsg.StreamsGroupHeartbeatResponse
	Create   []kmsg.CreateTopicsRequestTopic // missing internal topics, for the caller to create
}

// Response returns a heartbeat response that has only the error.
func Response(r core.Refusal) *kmsg.StreamsGroupHeartbeatResponse {
	return &kmsg.StreamsGroupHeartbeatResponse{
		ErrorCode: r.Code, ErrorMessage: r.Message, AcceptableRecoveryLag: -1, Status: []topology.Status{},
	}
}

// Heartbeat joins, reconciles or leaves a streams group.
func (s *Groups) Heartbeat(now time.Time, client core.Client, req *kmsg.StreamsGroupHeartbeatRequest, reply func(Heartbeat)) core.Effect {
	d, refused := s.admit(req)
	if d != nil && req.MemberEpoch >= 0 {
		refused = d.checkTopology(req)
	}
	if refused.Code != 0 {
		return core.Effect{Then: func(error) { reply(Heartbeat{Response: Response(refused)}) }}
	}
	if req.MemberEpoch < 0 {
		g := s.live(d.name)
		g.noteShutdown(d.id, req.ShutdownApplication)
		left := func(err error) {
			resp := Response(core.Refusal{Code: core.CodeOf(err)})
			resp.MemberID, resp.MemberEpoch = d.id, req.MemberEpoch
			reply(Heartbeat{Response: resp})
		}
		if req.MemberEpoch == core.StaticLeaveEpoch {
			return d.leaveForNow(left)
		}
		return g.remove(d.id, core.EventLeft, "", left)
	}
	was := d.member
	d.update(now, client, req)
	d.bump()
	d.assign(now)
	d.reconcile()
	return core.Effect{Records: d.recs, Then: func(err error) {
		g := s.live(d.name)
		if err != nil || g == nil {
			reply(Heartbeat{Response: Response(core.Refusal{Code: cmp.Or(core.CodeOf(err), kerr.GroupIDNotFound.Code)})})
			return
		}
		s.Watch(g.name, now)
		g.delayedUntil = d.delayedUntil
		if m := g.members[d.id]; m != nil {
			if m.epoch != was.epoch {
				s.Stop(m.revocation)
			}
			m.offsets, m.endOffsets = reported(m.offsets, req.TaskOffsets), reported(m.endOffsets, req.TaskEndOffsets)
		}
		g.armTimers(now, d.id)
		g.noteShutdown(d.id, req.ShutdownApplication)
		for _, e := range d.events {
			e.Group, e.Generation = g.name, d.Epoch
			s.Emit(e)
		}
		reply(Heartbeat{d.respond(g, req, was), d.layout.Missing})
	}}
}

// respond builds the response once g has replayed the draft's records.
func (d *draft) respond(g *Group, req *kmsg.StreamsGroupHeartbeatRequest, was member) *kmsg.StreamsGroupHeartbeatResponse {
	m := &d.member
	resp := &kmsg.StreamsGroupHeartbeatResponse{
		MemberID: d.id, MemberEpoch: m.epoch, EndpointInformationEpoch: g.endpointEpoch, Status: append([]topology.Status{}, d.status...),
		HeartbeatIntervalMillis: int32(d.s.Duration(d.name, "streams.heartbeat.interval.ms", d.s.config.HeartbeatInterval).Milliseconds()),
		TaskOffsetIntervalMillis: int32(d.s.Duration(d.name, "streams.task.offset.interval.ms",
			d.s.config.TaskOffsetInterval).Milliseconds()),
		AcceptableRecoveryLag: d.recoveryLag(),
	}
	// A member that has an older epoch, or reports other tasks, may have missed a response.
	joinsOrLags := req.MemberEpoch == 0 || req.MemberEpoch != was.epoch
	if joinsOrLags || !m.assigned.Same(was.assigned) || (d.owned != nil && !m.assigned.Same(d.owned)) {
		resp.ActiveTasks = m.assigned.IDs(false)
		resp.StandbyTasks = m.assigned.IDs(true)
		resp.WarmupTasks = []kmsg.TaskIDs{}
	}
	if req.EndpointInformationEpoch != g.endpointEpoch {
		resp.PartitionsByUserEndpoint = []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
		for _, id := range slices.Sorted(maps.Keys(g.members)) {
			if other := g.members[id]; other.UserEndpoint != nil {
				resp.PartitionsByUserEndpoint = append(resp.PartitionsByUserEndpoint, d.layout.Endpoint(other.UserEndpoint, other.assigned))
			}
		}
	}
	if !d.layout.Ready() {
		resp.Status = append(resp.Status, *d.layout.Problem)
	}
	if g.shutdownBy != "" {
		resp.Status = append(resp.Status, topology.NewStatus(topology.ShutdownApplication,
			"Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", g.shutdownBy))
	}
	missing := slices.DeleteFunc(d.rackTags(), func(key string) bool {
		return slices.ContainsFunc(m.ClientTags, func(tag kmeta.StreamsConfig) bool { return tag.Key == key })
	})
	if len(missing) > 0 && req.Version >= 1 {
		resp.Status = append(resp.Status, topology.NewStatus(topology.MissingClientTags,
			"Missing required client tags for rack-aware standby assignment: [%s]. "+
				"Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", ")))
	}
	return resp
}

// reported returns a sorted copy of a heartbeat's task offsets. Null means unchanged.
func reported(last, offsets []kmsg.TaskOffset) []kmsg.TaskOffset {
	if offsets == nil {
		return last
	}
	sorted := make([]kmsg.TaskOffset, len(offsets))
	for i, o := range offsets {
		sorted[i] = kmsg.TaskOffset{SubtopologyID: strings.Clone(o.SubtopologyID), Partition: o.Partition, Offset: o.Offset}
	}
	slices.SortStableFunc(sorted, func(a, b kmsg.TaskOffset) int {
		return cmp.Or(cmp.Compare(a.SubtopologyID, b.SubtopologyID), cmp.Compare(a.Partition, b.Partition))
	})
	return sorted
}

// requestProblem returns the message of INVALID_REQUEST, or "". What Kafka 4.4 does not support is refused here too.
func requestProblem(r *kmsg.StreamsGroupHeartbeatRequest) string {
	joins := r.MemberEpoch == 0
	hasRegex := func(s kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) bool { return len(s.SourceTopicRegex) > 0 }
	switch {
	case r.Topology != nil && slices.ContainsFunc(r.Topology.Subtopologies, hasRegex):
		return "Regular expressions for source topics are not supported yet."
	case strings.TrimSpace(r.MemberID) == "":
		return "MemberId can't be empty."
	case strings.TrimSpace(r.Group) == "":
		return "GroupId can't be empty."
	case len(r.Group) > core.MaxName || len(r.MemberID) > core.MaxName:
		return fmt.Sprintf("GroupId and MemberId can't be longer than %d bytes.", core.MaxName)
	case r.InstanceID != nil && strings.TrimSpace(*r.InstanceID) == "":
		return "InstanceId can't be empty."
	case r.RackID != nil && strings.TrimSpace(*r.RackID) == "":
		return "RackId can't be empty."
	case joins && r.RebalanceTimeoutMillis == -1:
		return "RebalanceTimeoutMs must be provided in first request."
	case joins && (r.ActiveTasks == nil || len(r.ActiveTasks) > 0):
		return "ActiveTasks must be empty when (re-)joining."
	case joins && len(r.StandbyTasks) > 0:
		return "StandbyTasks must be empty when (re-)joining."
	case joins && len(r.WarmupTasks) > 0:
		return "WarmupTasks must be empty when (re-)joining."
	case joins && r.Topology == nil:
		return "Topology must be non-null when (re-)joining."
	case r.MemberEpoch == core.StaticLeaveEpoch && r.InstanceID == nil:
		return "InstanceId can't be null."
	case r.MemberEpoch < core.StaticLeaveEpoch:
		return fmt.Sprintf("MemberEpoch is %d, but must be greater than or equal to -2.", r.MemberEpoch)
	case (r.ActiveTasks == nil) != (r.StandbyTasks == nil) || (r.ActiveTasks == nil) != (r.WarmupTasks == nil):
		return "If one task-type is non-null, all must be non-null."
	case !joins && r.Topology != nil:
		return "Topology can only be provided when (re-)joining."
	}
	for _, offsets := range [][]kmsg.TaskOffset{reported(nil, r.TaskOffsets), reported(nil, r.TaskEndOffsets)} {
		for i := 1; i < len(offsets); i++ {
			if o := offsets[i]; o.SubtopologyID == offsets[i-1].SubtopologyID && o.Partition == offsets[i-1].Partition {
				return fmt.Sprintf("Task offsets contain a duplicate entry for subtopology %s and partition %d.",
					o.SubtopologyID, o.Partition)
			}
		}
	}
	return ""
}

// admit returns a draft for the member of a heartbeat, or nil and the reason.
func (s *Groups) admit(req *kmsg.StreamsGroupHeartbeatRequest) (*draft, core.Refusal) {
	if problem := requestProblem(req); problem != "" {
		return nil, core.Refusal{Code: kerr.InvalidRequest.Code, Message: &problem}
	}
	d := &draft{id: strings.Clone(req.MemberID), owned: topology.Requested(req), member: member{state: tasksStable}}
	g, refused := s.find(req.Group)
	old, used := s.Find(req.Group)
	switch _, isClassic := old.(*classic.Group); {
	case g != nil:
		if g.topology != nil {
			g.layOut() // here, so that the group keeps it; checkTopology reports a failure
		}
	case req.MemberEpoch != 0, old != nil && (!isClassic || !old.Empty()):
		return nil, refused
	default: // an empty classic group keeps its offsets
		g = s.newGroup(req.Group)
		if used {
			d.recs = []core.Record{classic.Tombstone(g.name)}
			d.events = []core.Event{{Kind: core.EventMigrated, Cause: "to the streams protocol"}}
		}
	}
	d.Group = *g
	if req.InstanceID != nil {
		if refused := d.claimInstance(*req.InstanceID, req.MemberEpoch == 0); refused.Code != 0 {
			return nil, refused
		}
	}
	switch m := d.members[d.id]; {
	case m == nil && req.MemberEpoch != 0:
		return nil, core.Refuse(kerr.UnknownMemberID.Code, "Member %s is not a member of group %s.", d.id, g.name)
	case m == nil && len(g.members) >= s.config.MaxSize:
		return nil, core.Refuse(kerr.GroupMaxSizeReached.Code,
			"The streams group has reached its maximum capacity of %d members.", s.config.MaxSize)
	case m == nil:
	case req.MemberEpoch > 0 && req.MemberEpoch != m.epoch && !d.missedResponse(m, req.MemberEpoch):
		return nil, core.FencedEpoch("streams", req.MemberEpoch, m.epoch)
	default:
		d.member = *m
	}
	return d, core.Refusal{}
}

// missedResponse reports whether a heartbeat with another epoch is explained by a lost response: it has the member's previous
// epoch, and reports only tasks that are assigned to the member.
func (d *draft) missedResponse(m *member, epoch int32) bool {
	return epoch == m.previous && m.epoch >= 0 && d.owned != nil && d.owned.Common(m.assigned) >= len(d.owned)
}

func (g *Group) noteShutdown(member string, requested bool) {
	if requested {
		g.shutdownBy = cmp.Or(g.shutdownBy, member)
	}
}

// armTimers renews a member's session, and bounds the time that it takes to revoke tasks.
func (g *Group) armTimers(now time.Time, id string) {
	m := g.members[id]
	if m == nil {
		return
	}
	if m.session == nil {
		removal := func(cause string) *core.Timer {
			// If the append fails, the member remains and the next timeout tries again.
			return &core.Timer{Fire: func(now time.Time) core.Effect {
				return g.remove(id, core.EventTimedOut, cause, func(error) { g.armTimers(now, id) })
			}}
		}
		m.session, m.revocation = removal("session timeout"), removal("rebalance timeout: tasks were not revoked")
	}
	g.s.Arm(m.session, now.Add(g.s.Duration(g.name, "streams.session.timeout.ms", g.s.config.SessionTimeout)))
	if m.state != tasksUnrevoked || m.epoch == core.StaticLeaveEpoch {
		g.s.Stop(m.revocation)
	} else if !m.revocation.Running() {
		g.s.Arm(m.revocation, now.Add(time.Duration(max(m.RebalanceTimeoutMs, 1))*time.Millisecond))
	}
}

// remove takes a member out and raises the group epoch.
func (g *Group) remove(id string, kind core.EventKind, cause string, then func(error)) core.Effect {
	next := g.StreamsGroupMetadataValue
	next.Epoch++
	recs := append(g.memberTombstones(id), core.NewRecord(&kmeta.StreamsGroupMetadataKey{GroupID: g.name}, &next, 0))
	return core.Effect{Records: recs, Then: func(err error) {
		if err == nil {
			g.s.Emit(core.Event{Group: g.name, Kind: kind, Member: id, Generation: next.Epoch, Cause: cause})
			if len(g.members) == 0 {
				g.s.Emit(core.Event{Group: g.name, Kind: core.EventEmpty, Generation: next.Epoch})
			}
		}
		then(err)
	}}
}

func (g *Group) memberTombstones(id string) []core.Record {
	return []core.Record{
		core.Tombstone(&kmeta.StreamsGroupCurrentMemberAssignmentKey{GroupID: g.name, MemberID: id}),
		core.Tombstone(&kmeta.StreamsGroupTargetAssignmentMemberKey{GroupID: g.name, MemberID: id}),
		core.Tombstone(&kmeta.StreamsGroupMemberMetadataKey{GroupID: g.name, MemberID: id}),
	}
}
