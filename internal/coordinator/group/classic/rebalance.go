package classic

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// rebalanceOrComplete begins a rebalance. If one is being prepared already, it completes it once all members have joined.
func (c *Group) rebalanceOrComplete(now time.Time, cause string) core.Effect {
	if c.state == statePreparing {
		return c.maybeComplete(now)
	}
	return c.prepare(now, cause)
}

func (c *Group) rebalanceIfStable(now time.Time, cause string) {
	if c.state == stateStable {
		c.prepare(now, cause) // nobody has joined yet, so nothing completes
	}
}

// prepare begins a rebalance. Members keep their last assignments, because cooperative ones go on consuming those partitions.
func (c *Group) prepare(now time.Time, cause string) core.Effect {
	if c.state == stateCompleting {
		for _, m := range c.members {
			if m.sync != nil {
				c.heartbeat(now, m) // the member could not send heartbeats while its SyncGroup was held
				c.answerSync(m, kerr.RebalanceInProgress.Code)
			}
		}
	}
	c.s.Stop(&c.syncs)
	c.initial = c.state == stateEmpty
	c.setState(now, statePreparing)
	c.s.Emit(core.Event{Group: c.name, Kind: core.EventRebalance, Generation: c.generation, Cause: cause})
	if c.initial {
		delay := c.s.config.InitialRebalanceDelay
		c.newcomer = false
		c.initialLeft = max(c.rebalanceTimeout()-delay, 0)
		c.s.Arm(&c.rebalance, now.Add(delay))
		return core.Effect{}
	}
	if c.allJoined() {
		return c.complete(now)
	}
	c.s.Arm(&c.rebalance, now.Add(c.rebalanceTimeout()))
	return core.Effect{}
}

func (c *Group) allJoined() bool {
	return c.waitingJoins == len(c.members) && len(c.pendingJoins) == 0
}

func (c *Group) maybeComplete(now time.Time) core.Effect {
	awaitsNewcomers := c.initial && len(c.members) > 0
	if c.state == statePreparing && !awaitsNewcomers && c.allJoined() {
		return c.complete(now)
	}
	return core.Effect{}
}

// rebalanceTimeUp fires at the rebalance timeout, or after a step of the initial delay. That delay is extended while new
// members keep joining.
func (c *Group) rebalanceTimeUp(now time.Time) core.Effect {
	if c.state != statePreparing {
		return core.Effect{}
	}
	if c.initial && c.newcomer && c.initialLeft > 0 {
		c.newcomer = false
		delay := min(c.s.config.InitialRebalanceDelay, c.initialLeft)
		c.initialLeft -= delay
		c.s.Arm(&c.rebalance, now.Add(delay))
		return core.Effect{}
	}
	return c.complete(now)
}

// complete begins the next generation with the members that have joined. Static members that have not joined stay until
// their sessions expire.
func (c *Group) complete(now time.Time) core.Effect {
	c.s.Stop(&c.rebalance)
	for _, m := range slices.Clone(c.members) {
		if m.join == nil && m.instance == "" {
			c.remove(m, kerr.UnknownMemberID.Code)
			c.s.Emit(core.Event{
				Group: c.name, Kind: core.EventTimedOut, Member: m.id, Generation: c.generation, Cause: "rebalance timeout",
			})
		}
	}
	if l := c.byID[c.leader]; l != nil && l.join == nil {
		// A static leader that has not rejoined cannot assign.
		i := slices.IndexFunc(c.members, func(m *member) bool { return m.join != nil })
		if i < 0 {
			c.s.Arm(&c.rebalance, now.Add(c.rebalanceTimeout()))
			return core.Effect{}
		}
		c.leader = c.members[i].id
	}
	c.initial, c.unassigned = false, false
	c.generation++
	if len(c.members) == 0 {
		c.protocol, c.leader = "", ""
		c.setState(now, stateEmpty)
		c.findTopics()
		c.s.Emit(core.Event{Group: c.name, Kind: core.EventEmpty, Generation: c.generation})
		return core.Effect{Records: []core.Record{c.record(nil)}}
	}
	c.protocol = c.selectProtocol()
	c.setState(now, stateCompleting)
	c.findTopics()
	for _, m := range c.members {
		m.synced = false
		c.heartbeat(now, m) // also for a static member that has not joined
		if m.join == nil {
			continue
		}
		m.isNew = false
		c.answerJoin(m, c.joinAnswer(m))
	}
	c.s.Arm(&c.syncs, now.Add(c.rebalanceTimeout()))
	return core.Effect{}
}

// RefuseSync answers a SyncGroup with an error code.
func RefuseSync(code int16, send func(*kmsg.SyncGroupResponse)) core.Effect {
	return core.Effect{Then: func(error) { send(&kmsg.SyncGroupResponse{ErrorCode: code, MemberAssignment: []byte{}}) }}
}

// Sync gives a member its assignment. The reply is held until the leader has sent the assignments.
func (c *Group) Sync(now time.Time, req *kmsg.SyncGroupRequest, send func(*kmsg.SyncGroupResponse)) core.Effect {
	refuse := func(code int16) core.Effect { return RefuseSync(code, send) }
	m, code := c.check(req.MemberID, req.InstanceID)
	switch {
	case code != 0:
		return refuse(code)
	case req.Generation != c.generation:
		return refuse(kerr.IllegalGeneration.Code)
	case req.ProtocolType != nil && *req.ProtocolType != c.protocolType:
		return refuse(kerr.InconsistentGroupProtocol.Code)
	case req.Protocol != nil && *req.Protocol != c.protocol:
		// Just before a downgrade, the consumer group may have named another of the member's protocols.
		if slices.ContainsFunc(m.protocols, func(p kmeta.ClassicProtocol) bool { return p.Name == *req.Protocol }) {
			return refuse(kerr.RebalanceInProgress.Code)
		}
		return refuse(kerr.InconsistentGroupProtocol.Code)
	}
	switch c.state {
	case stateEmpty, stateDead:
		return refuse(kerr.UnknownMemberID.Code)
	case statePreparing:
		return refuse(kerr.RebalanceInProgress.Code)
	case stateStable:
		c.heartbeat(now, m)
		resp := c.syncAnswer(m, 0)
		c.stopSyncs()
		return core.Effect{Then: func(error) { send(resp) }}
	}
	c.answerSync(m, kerr.RebalanceInProgress.Code) // an earlier SyncGroup that the member has given up on
	m.sync = send
	if m.id != c.leader {
		return core.Effect{}
	}
	assignments := make(map[string][]byte, len(c.members))
	for _, a := range req.GroupAssignment {
		if m := c.byID[a.MemberID]; m != nil {
			assignments[m.id] = slices.Clone(a.MemberAssignment)
		}
	}
	if c.revokeAll {
		c.revokeAll = c.withhold(assignments)
		c.unassigned = c.revokeAll // a member that restarts, or a new coordinator, must begin the next rebalance
	}
	generation := c.generation
	return core.Effect{Records: []core.Record{c.record(assignments)}, Then: func(err error) {
		if c.state != stateCompleting || c.generation != generation {
			return // a rebalance began meanwhile, and answered the syncs
		}
		if err != nil {
			for _, m := range c.members {
				c.answerSync(m, core.CodeOf(err))
			}
			c.prepare(now, "the assignment could not be written") // has no effect at once: nobody has joined
			return
		}
		c.setState(now, stateStable)
		c.s.Emit(core.Event{Group: c.name, Kind: core.EventStable, Generation: c.generation})
		for _, m := range c.members {
			m.assignment = assignments[m.id]
		}
		for _, m := range c.members {
			if m.sync != nil {
				c.heartbeat(now, m)
				c.answerSync(m, 0)
			}
		}
		c.stopSyncs()
	}}
}

// stopSyncs stops the SyncGroup timer if all members have their assignment.
func (c *Group) stopSyncs() {
	if !slices.ContainsFunc(c.members, func(m *member) bool { return !m.synced }) {
		c.s.Stop(&c.syncs)
	}
}

// syncTimeUp removes the members that sent no SyncGroup within the rebalance timeout.
func (c *Group) syncTimeUp(now time.Time) core.Effect {
	if c.state != stateCompleting && c.state != stateStable {
		return core.Effect{}
	}
	late := false
	for _, m := range slices.Clone(c.members) {
		if !m.synced && m.sync == nil {
			late = true
			c.remove(m, kerr.UnknownMemberID.Code)
			c.s.Emit(core.Event{
				Group: c.name, Kind: core.EventTimedOut, Member: m.id, Instance: m.instance, Generation: c.generation,
				Cause: "no SyncGroup within the rebalance timeout",
			})
		}
	}
	if !late {
		return core.Effect{}
	}
	return c.prepare(now, "members did not sync")
}

// sessionTimeUp removes a member whose session has expired. A member whose request is held sends no heartbeats, so it stays,
// unless it is new: then it has waited for newMemberJoinTimeout, and its connection may have closed long ago.
func (c *Group) sessionTimeUp(now time.Time, m *member) core.Effect {
	if c.byID[m.id] != m || c.state == stateDead {
		return core.Effect{}
	}
	cause := "session timeout"
	waits := m.join != nil || m.sync != nil
	switch {
	case m.isNew:
		cause = "a new member did not complete its join within five minutes"
	case waits:
		c.heartbeat(now, m)
		return core.Effect{}
	}
	c.remove(m, kerr.UnknownMemberID.Code)
	c.s.Emit(core.Event{
		Group: c.name, Kind: core.EventTimedOut, Member: m.id, Instance: m.instance, Generation: c.generation, Cause: cause,
	})
	return c.rebalanceOrComplete(now, "a member timed out")
}

// expirePendingJoin forgets a member id that was handed out and never used. If all others have joined, that also ends the
// initial delay, as in Kafka.
func (c *Group) expirePendingJoin(now time.Time, id string) core.Effect {
	delete(c.pendingJoins, id)
	if c.state == statePreparing && c.allJoined() {
		return c.complete(now)
	}
	return core.Effect{}
}

// Heartbeat renews a member's session and returns the error code.
func (c *Group) Heartbeat(now time.Time, req *kmsg.HeartbeatRequest) int16 {
	m, code := c.check(req.MemberID, req.InstanceID)
	switch {
	case code != 0:
		return code
	case req.Generation != c.generation:
		return kerr.IllegalGeneration.Code
	case c.state == stateEmpty || c.state == stateDead:
		return kerr.UnknownMemberID.Code
	}
	c.heartbeat(now, m)
	if c.state == statePreparing {
		return kerr.RebalanceInProgress.Code
	}
	return 0
}

// Leave removes members, and fills in resp.
func (c *Group) Leave(now time.Time, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) core.Effect {
	removed := false
	for _, l := range Leavers(req) {
		m, code := c.leaver(l)
		if code == 0 {
			removed = true
			if m == nil {
				c.s.Stop(c.pendingJoins[l.MemberID])
				delete(c.pendingJoins, l.MemberID)
			} else {
				c.remove(m, kerr.UnknownMemberID.Code)
				c.s.Emit(core.Event{
					Group: c.name, Kind: core.EventLeft, Member: m.id, Instance: m.instance, Generation: c.generation,
					Cause: core.Text(l.Reason),
				})
			}
		}
		if req.Version < 3 {
			resp.ErrorCode = code
			continue
		}
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: code})
	}
	switch {
	case !removed || c.state == stateEmpty:
		return core.Effect{}
	case c.state == statePreparing:
		return c.maybeComplete(now)
	}
	return c.prepare(now, "a member left")
}

// Leavers returns the members that a LeaveGroup request of any version names.
func Leavers(req *kmsg.LeaveGroupRequest) []kmsg.LeaveGroupRequestMember {
	if req.Version < 3 {
		return []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	return req.Members
}

// leaver returns the member that l names. A nil member with code 0 means a member id that has not joined yet.
func (c *Group) leaver(l kmsg.LeaveGroupRequestMember) (*member, int16) {
	if l.InstanceID != nil && l.MemberID == "" {
		if m := c.static[*l.InstanceID]; m != nil {
			return m, 0
		}
		return nil, kerr.UnknownMemberID.Code
	}
	if _, ok := c.pendingJoins[l.MemberID]; ok && l.InstanceID == nil {
		return nil, 0
	}
	return c.check(l.MemberID, l.InstanceID)
}
