package group

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/consumer"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// server returns the classic or consumer group of an id, or nil.
func (s *Shard) server(name string) classic.Server {
	// An assertion to an interface type would cost every heartbeat a lookup.
	switch g := s.groups[name].members().(type) {
	case *classic.Group:
		return g
	case *consumer.Group:
		return g
	}
	return nil
}

// JoinGroup adds a member to a classic or consumer group, for JoinGroup v0-9. v1 adds the rebalance timeout, which is the session
// timeout before. From v4 on, a dynamic member first gets a member id to join with. v5 adds static members. v9 lets a static
// leader skip the assignment.
func (s *Shard) JoinGroup(now time.Time, client Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) Effect {
	refuse := func(code int16) Effect { return classic.RefuseJoin(req, code, req.MemberID, reply) }
	if code := s.classics.CheckJoin(client, req); code != 0 {
		return refuse(code)
	}
	g := s.groups[req.Group]
	switch server := s.server(req.Group); {
	case server != nil:
		return server.Join(now, client, req, reply)
	case g.isShare() || !g.empty():
		return classic.RefuseJoin(req, kerr.InconsistentGroupProtocol.Code, "", reply)
	case req.MemberID != "":
		return refuse(kerr.UnknownMemberID.Code)
	case req.ProtocolType == "" || len(req.Protocols) == 0:
		return refuse(kerr.InconsistentGroupProtocol.Code)
	}
	// A new group is written to the log before any client learns of it.
	g = s.groupOf(strings.Clone(req.Group))
	var recs []Record
	if g.other != nil { // an empty streams group, whose offsets stay
		recs = g.other.Tombstones(nil)
	}
	c := s.classics.Load(now, g.name(), &kmeta.GroupMetadataValue{CurrentStateTimestamp: now.UnixMilli()})
	g.classic = c
	s.env.Watch(g.name(), now)
	return Effect{Records: append(recs, classic.EmptyRecord(g.name(), now)), Then: func(err error) {
		if err != nil {
			if g.classic == c && c.Size() == 0 {
				g.classic = nil
				g.keepOrForget()
			}
			refuse(core.CodeOf(err)).Then(nil)
			return
		}
		if g.classic != c {
			refuse(kerr.UnknownMemberID.Code).Then(nil) // deleted meanwhile
			return
		}
		if e := c.Join(now, client, req, reply); e.Then != nil {
			e.Then(nil) // a first join has no records: its rebalance waits for a timer at least
		}
	}}
}

// noServer is the error code for a member of a group that does not exist.
func noServer(name string) int16 {
	if name == "" {
		return kerr.InvalidGroupID.Code
	}
	return kerr.UnknownMemberID.Code
}

// SyncGroup gives a member its assignment: versions 0-5. v3 has static members, v5 repeats the protocol.
func (s *Shard) SyncGroup(now time.Time, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) Effect {
	version := req.Version
	send := func(resp *kmsg.SyncGroupResponse) {
		resp.Version = version
		reply(resp)
	}
	if server := s.server(req.Group); server != nil && req.Group != "" {
		return server.Sync(now, req, send)
	}
	return classic.RefuseSync(noServer(req.Group), send)
}

// Heartbeat renews a member's session: versions 0-4, v3 has static members. It returns the code, and has no other effect.
func (s *Shard) Heartbeat(now time.Time, req *kmsg.HeartbeatRequest) int16 {
	if server := s.server(req.Group); server != nil && req.Group != "" {
		return server.Heartbeat(now, req)
	}
	return noServer(req.Group)
}

// LeaveGroup removes members: versions 0-5. v3 names several, by member or instance id, and answers for each.
func (s *Shard) LeaveGroup(now time.Time, req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse)) Effect {
	resp := &kmsg.LeaveGroupResponse{Version: req.Version}
	var e Effect
	switch server := s.server(req.Group); {
	case server != nil && req.Group != "":
		e = server.Leave(now, req, resp)
	case req.Group == "" || req.Version < 3:
		resp.ErrorCode = noServer(req.Group)
	default:
		for _, l := range req.Members {
			resp.Members = append(resp.Members,
				kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: kerr.UnknownMemberID.Code})
		}
	}
	then := e.Then
	e.Then = func(err error) {
		if then != nil {
			then(err)
		}
		if err != nil {
			resp.ErrorCode, resp.Members = core.CodeOf(err), nil
		}
		reply(resp)
	}
	return e
}

// ConsumerGroupHeartbeat joins, reconciles or leaves a consumer group. It may convert a classic group.
func (s *Shard) ConsumerGroupHeartbeat(
	now time.Time, client Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse),
) Effect {
	g := s.groups[req.Group]
	return s.consumers.Heartbeat(now, client, req, g != nil && g.inLog, reply)
}

// Reads reports whether a client is a member of a group and has a partition.
func (s *Shard) Reads(name string, client Client, topic string, partition int32) bool {
	m := s.groups[name].members()
	return m != nil && m.Roster().Reads(client, topic, partition)
}

// Members counts the members of all groups, including those whose join is pending.
func (s *Shard) Members() (n int) {
	for _, g := range s.groups {
		if m := g.members(); m != nil {
			n += m.Size()
		}
	}
	return n
}
