package classic

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// A Server is a group that members of the classic protocol can belong to.
type Server interface {
	Join(now time.Time, client core.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) core.Effect
	Sync(now time.Time, req *kmsg.SyncGroupRequest, send func(*kmsg.SyncGroupResponse)) core.Effect
	Heartbeat(now time.Time, req *kmsg.HeartbeatRequest) int16
	// Leave fills in resp, which the caller sends after the Effect.
	Leave(now time.Time, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) core.Effect
}

// CheckJoin returns the error code of a JoinGroup that is invalid whatever the state of its group.
func (s *Groups) CheckJoin(client core.Client, req *kmsg.JoinGroupRequest) int16 {
	session := time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	switch {
	case req.Group == "" || len(req.Group) > core.MaxName:
		return kerr.InvalidGroupID.Code
	case max(len(client.ID), len(core.Text(req.InstanceID)), len(req.ProtocolType)) > core.MaxName,
		len(req.MemberID) > kmeta.MaxPlainString,
		slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return len(p.Name) > core.MaxName }):
		return kerr.InvalidRequest.Code
	case session < s.config.MinSessionTimeout || session > s.config.MaxSessionTimeout:
		return kerr.InvalidSessionTimeout.Code
	}
	return 0
}

// RefuseJoin answers a JoinGroup with an error code and a member id.
func RefuseJoin(req *kmsg.JoinGroupRequest, code int16, id string, reply func(*kmsg.JoinGroupResponse)) core.Effect {
	resp := ForVersion(&kmsg.JoinGroupResponse{ErrorCode: code, Generation: -1, MemberID: id}, req.Version)
	return core.Effect{Then: func(error) { reply(resp) }}
}

// Join handles a JoinGroup that has passed CheckJoin. The reply is held until the rebalance moves on.
func (c *Group) Join(now time.Time, client core.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) core.Effect {
	refuse := func(code int16, id string) core.Effect { return RefuseJoin(req, code, id, reply) }
	m := c.byID[req.MemberID]
	switch c.state {
	case statePreparing:
		if (m == nil || m.join == nil) && c.waitingJoins >= c.s.config.MaxSize {
			if m != nil {
				c.remove(m, kerr.GroupMaxSizeReached.Code)
			}
			return refuse(kerr.GroupMaxSizeReached.Code, "")
		}
	case stateCompleting, stateStable:
		if m == nil && len(c.members) >= c.s.config.MaxSize {
			return refuse(kerr.GroupMaxSizeReached.Code, "")
		}
	}
	if !c.supports(req.ProtocolType, req.Protocols) {
		return refuse(kerr.InconsistentGroupProtocol.Code, req.MemberID)
	}
	if req.MemberID == "" {
		if req.InstanceID != nil {
			id := MemberID(*req.InstanceID, c.s.NewID())
			if old := c.static[*req.InstanceID]; old != nil {
				return c.replace(now, old, id, client, req, reply)
			}
			return c.addMember(now, id, client, req, reply)
		}
		id := MemberID(client.ID, c.s.NewID())
		if req.Version < 4 {
			return c.addMember(now, id, client, req, reply)
		}
		t := &core.Timer{Fire: func(now time.Time) core.Effect { return c.expirePendingJoin(now, id) }}
		c.pendingJoins[id] = t
		c.s.Arm(t, now.Add(time.Duration(req.SessionTimeoutMillis)*time.Millisecond))
		return refuse(kerr.MemberIDRequired.Code, id)
	}
	if t := c.pendingJoins[req.MemberID]; t != nil && req.InstanceID == nil {
		c.s.Stop(t)
		delete(c.pendingJoins, req.MemberID)
		return c.addMember(now, strings.Clone(req.MemberID), client, req, reply)
	}
	m, code := c.check(req.MemberID, req.InstanceID)
	if code != 0 {
		return refuse(code, req.MemberID)
	}
	switch {
	case c.state == stateEmpty:
		return refuse(kerr.UnknownMemberID.Code, req.MemberID)
	case c.state == statePreparing:
		return c.updateMember(now, m, req, reply, "a member rejoined")
	case !m.same(req.Protocols):
		return c.updateMember(now, m, req, reply, "a member's metadata changed")
	case c.state == stateStable && m.id == c.leader:
		// The leader may have seen new partitions that need assigning.
		return c.updateMember(now, m, req, reply, "the leader rejoined")
	}
	// The member missed the response to its last JoinGroup, so that is repeated.
	resp := ForVersion(c.joinAnswer(m), req.Version)
	return core.Effect{Then: func(error) { reply(resp) }}
}

// joinAnswer returns the JoinGroup response for the current generation. Only the leader gets the member list.
func (c *Group) joinAnswer(m *member) *kmsg.JoinGroupResponse {
	resp := &kmsg.JoinGroupResponse{
		Generation: c.generation, ProtocolType: new(c.protocolType), Protocol: new(c.protocol), LeaderID: c.leader, MemberID: m.id,
		Members: []kmsg.JoinGroupResponseMember{},
	}
	if m.id == c.leader {
		resp.Members = c.memberList()
	}
	return resp
}

func (c *Group) memberList() []kmsg.JoinGroupResponseMember {
	list := make([]kmsg.JoinGroupResponseMember, 0, len(c.members))
	for _, m := range c.members {
		list = append(list, kmsg.JoinGroupResponseMember{
			MemberID: m.id, InstanceID: m.instancePtr(), ProtocolMetadata: m.metadata(c.protocol),
		})
	}
	return list
}

// MemberID returns a new member id: a client or instance id, and a UUID as Java prints it.
func MemberID(prefix string, u kmeta.UUID) string {
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", prefix, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

func (m *member) same(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(have kmeta.ClassicProtocol, p kmsg.JoinGroupRequestProtocol) bool {
		return have.Name == p.Name && bytes.Equal(have.Metadata, p.Metadata)
	})
}

// update sets a member's timeouts and protocols from its JoinGroup. It copies the bytes of the request.
func (m *member) update(req *kmsg.JoinGroupRequest) {
	m.sessionTimeout = time.Duration(req.SessionTimeoutMillis) * time.Millisecond
	m.rebalanceTimeout = m.sessionTimeout
	if req.Version >= 1 {
		m.rebalanceTimeout = time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond
	}
	m.protocols = make([]kmeta.ClassicProtocol, len(req.Protocols))
	for i, p := range req.Protocols {
		m.protocols[i] = kmeta.ClassicProtocol{Name: strings.Clone(p.Name), Metadata: bytes.Clone(p.Metadata)}
	}
}

func (c *Group) addMember(
	now time.Time, id string, client core.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse),
) core.Effect {
	m := &member{id: id, clientID: strings.Clone(client.ID), clientHost: strings.Clone(client.Host), isNew: true}
	if req.InstanceID != nil {
		m.instance = strings.Clone(*req.InstanceID)
	}
	m.update(req)
	if len(c.members) == 0 {
		c.protocolType = strings.Clone(req.ProtocolType)
	}
	if c.state == statePreparing && c.initial {
		c.newcomer = true
	}
	c.insert(m)
	c.holdJoin(m, req.Version, reply)
	c.s.Arm(&m.session, now.Add(newMemberJoinTimeout))
	c.s.Emit(core.Event{Group: c.name, Kind: core.EventJoined, Member: m.id, Instance: m.instance, Generation: c.generation})
	return c.rebalanceOrComplete(now, "a new member joined")
}

func (c *Group) updateMember(
	now time.Time, m *member, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse), cause string,
) core.Effect {
	m.update(req)
	c.holdJoin(m, req.Version, reply)
	c.s.Arm(&m.session, now.Add(max(m.sessionTimeout, newMemberJoinTimeout)))
	return c.rebalanceOrComplete(now, cause)
}

// replace gives a static member that rejoined without its member id the place of its predecessor. If the group is stable, has
// assigned its partitions and keeps its protocol, there is no rebalance.
func (c *Group) replace(
	now time.Time, m *member, id string, client core.Client, req *kmsg.JoinGroupRequest,
	reply func(*kmsg.JoinGroupResponse),
) core.Effect {
	was := *m
	oldLeader := c.leader
	c.answerJoin(m, &kmsg.JoinGroupResponse{ErrorCode: kerr.FencedInstanceID.Code})
	c.answerSync(m, kerr.FencedInstanceID.Code)
	c.rename(m, id)
	m.clientID, m.clientHost = strings.Clone(client.ID), strings.Clone(client.Host)
	m.update(req)
	c.s.Emit(core.Event{
		Group: c.name, Kind: core.EventReplaced, Member: id, Instance: m.instance, Generation: c.generation,
		Cause: "was " + was.id,
	})
	if c.state != stateStable || c.unassigned || c.protocol != c.selectProtocol() {
		c.holdJoin(m, req.Version, reply)
		c.s.Arm(&m.session, now.Add(max(m.sessionTimeout, newMemberJoinTimeout)))
		return c.rebalanceOrComplete(now, "a static member rejoined")
	}
	c.heartbeat(now, m)
	version := req.Version
	resp := c.joinAnswer(m)
	if version < 9 {
		// Before v9 there is no SkipAssignment, so a member that is told that it leads would compute a new assignment.
		resp.Members, resp.LeaderID = []kmsg.JoinGroupResponseMember{}, oldLeader
	} else {
		resp.SkipAssignment = m.id == c.leader
	}
	return core.Effect{Records: []core.Record{c.record(nil)}, Then: func(err error) {
		if err != nil {
			if c.byID[id] == m {
				c.rename(m, was.id)
				m.clientID = was.clientID
				m.clientHost = was.clientHost
				m.sessionTimeout = was.sessionTimeout
				m.rebalanceTimeout = was.rebalanceTimeout
				m.protocols = was.protocols
			}
			resp = &kmsg.JoinGroupResponse{ErrorCode: core.CodeOf(err), Generation: -1, MemberID: ""}
		} else {
			c.findTopics()
		}
		reply(ForVersion(resp, version))
	}}
}

func (c *Group) rename(m *member, id string) {
	if c.leader == m.id {
		c.leader = id
	}
	delete(c.byID, m.id)
	m.id = id
	c.byID[id] = m
}
