package consumer

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// findMember finds the member of a classic request. Its instance id, if it has one, must be held by that member.
func (c *Group) findMember(id string, instance *string) (*member, int16) {
	if instance != nil {
		switch holder := c.members[c.static[*instance]]; {
		case holder == nil:
			return nil, kerr.UnknownMemberID.Code
		case holder.id != id:
			return nil, kerr.FencedInstanceID.Code
		}
	}
	m := c.members[id]
	if m == nil {
		return nil, kerr.UnknownMemberID.Code
	}
	return m, 0
}

// classicMember is findMember for a member that uses the classic protocol.
func (c *Group) classicMember(id string, instance *string) (*member, int16) {
	m, code := c.findMember(id, instance)
	if code == 0 && m.classic == nil {
		return nil, kerr.UnknownMemberID.Code
	}
	return m, code
}

// mustRejoin reports whether a classic member must rejoin for a new generation. Its JoinGroup also computes a target assignment
// that is due, because the group may have no other member whose heartbeat would.
func (c *Group) mustRejoin(now time.Time, m *member) bool {
	targetDue := (c.epoch > c.assignmentEpoch || c.topicsChanged(now)) && c.mayAssign(now)
	released := m.state == memberUnreleased && !c.waits(m)
	return m.epoch < c.assignmentEpoch || targetDue || m.state == memberUnrevoked || released
}

// topicsChanged reports whether a subscribed topic was created, deleted or given more partitions since the group epoch last rose.
func (c *Group) topicsChanged(now time.Time) bool {
	if c.hashedAt == c.s.TopicChanges {
		return false
	}
	if d := c.newDraft(now); d.hashOf(d.members()) != c.metadataHash {
		return true
	}
	c.hashedAt = c.s.TopicChanges
	return false
}

// waits reports whether another member still owns a partition of m's target assignment.
func (c *Group) waits(m *member) (waits bool) {
	c.target[m.id].Each(func(topic kmeta.UUID, partition, _ int32) bool {
		owner := c.owners[topic][partition]
		waits = owner != "" && owner != m.id
		return !waits
	})
	return waits
}

func (c *Group) Heartbeat(now time.Time, req *kmsg.HeartbeatRequest) int16 {
	m, code := c.classicMember(req.MemberID, req.InstanceID)
	switch {
	case code != 0:
		return code
	case req.Generation != m.epoch:
		return kerr.IllegalGeneration.Code
	}
	c.renewSession(now, m)
	if c.mustRejoin(now, m) {
		c.awaitJoin(now, m)
		return kerr.RebalanceInProgress.Code
	}
	return 0
}

// Join treats a JoinGroup like a ConsumerGroupHeartbeat: it reports the member's subscription and owned partitions, and is
// answered at once.
func (c *Group) Join(now time.Time, client core.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse)) core.Effect {
	s := c.s
	refuse := func(err *kerr.Error) core.Effect { return classic.RefuseJoin(req, err.Code, "", reply) }
	switch {
	case len(c.members) > 0:
	case req.MemberID != "":
		return classic.RefuseJoin(req, kerr.UnknownMemberID.Code, req.MemberID, reply)
	case req.ProtocolType == "" || len(req.Protocols) == 0:
		return refuse(kerr.InconsistentGroupProtocol)
	default:
		return c.becomeClassic(now, client, req, reply)
	}
	if !c.acceptsClassic(req) {
		return refuse(kerr.InconsistentGroupProtocol)
	}
	if req.MemberID == "" && req.InstanceID == nil && req.Version >= 4 {
		if len(c.members) >= s.config.MaxSize {
			return refuse(kerr.GroupMaxSizeReached)
		}
		return classic.RefuseJoin(req, kerr.MemberIDRequired.Code, classic.MemberID(client.ID, s.NewID()), reply)
	}
	sub, _, err := kmeta.ReadSubscription(req.Protocols[0].Metadata)
	if err != nil {
		return refuse(kerr.InconsistentGroupProtocol)
	}
	id := req.MemberID
	var old *member
	d := c.newDraft(now)
	d.reported, d.owned = true, named(s.Image(), sub.OwnedPartitions, 0)
	switch {
	case id == "" && req.InstanceID != nil:
		id = classic.MemberID(*req.InstanceID, s.NewID())
		if old = c.members[c.static[*req.InstanceID]]; old != nil {
			d.replaced = old.id
		}
	case id == "":
		id = classic.MemberID(client.ID, s.NewID())
	case req.InstanceID != nil:
		if holder := c.static[*req.InstanceID]; holder != id {
			if holder == "" {
				return refuse(kerr.UnknownMemberID)
			}
			return refuse(kerr.FencedInstanceID)
		}
		old = c.members[id]
	default:
		old = c.members[id]
	}
	if old == nil {
		if len(c.members) >= s.config.MaxSize {
			return refuse(kerr.GroupMaxSizeReached)
		}
		old, d.isNew = &member{assigned: assignment.Set{}, revoking: assignment.Set{}}, true
	}
	d.was = *old
	next := *old
	d.m = &next
	next.id, next.timers = strings.Clone(id), timers{}
	next.clientID, next.clientHost = strings.Clone(client.ID), strings.Clone(client.Host)
	if req.InstanceID != nil {
		next.instance = strings.Clone(*req.InstanceID)
	}
	next.rack = sub.RackID
	next.topics = sortedTopics(sub.Topics)
	next.regex = ""
	next.rebalanceTimeoutMs = req.RebalanceTimeoutMillis
	if req.Version < 1 {
		next.rebalanceTimeoutMs = req.SessionTimeoutMillis
	}
	next.classic = &kmeta.ClassicMemberMetadata{SessionTimeoutMs: req.SessionTimeoutMillis}
	for _, p := range req.Protocols {
		next.classic.SupportedProtocols = append(next.classic.SupportedProtocols,
			kmeta.ClassicProtocol{Name: strings.Clone(p.Name), Metadata: bytes.Clone(p.Metadata)})
	}
	if d.replaced != "" {
		next.epoch, next.previous = 0, 0
	}
	d.was.classic = next.classic // makes subscribe write the member's record, whose protocol metadata has the owned partitions
	d.was.clientID = ""
	d.subscribe()
	d.bump()
	d.assign()
	d.reconcile()
	m := d.m
	resp := &kmsg.JoinGroupResponse{
		Generation: m.epoch, ProtocolType: new(kmeta.ConsumerProtocolType), Protocol: new(m.classic.SupportedProtocols[0].Name),
		MemberID: m.id, Members: []kmsg.JoinGroupResponseMember{},
	}
	version := req.Version
	answer := func(err error) {
		if err != nil {
			resp = &kmsg.JoinGroupResponse{ErrorCode: core.CodeOf(err), Generation: -1, MemberID: resp.MemberID}
			if d.replaced != "" || (d.isNew && m.instance != "") {
				resp.MemberID = "" // the new id does not hold the instance id, so it would be fenced
			}
		} else {
			d.emitEvents()
		}
		reply(classic.ForVersion(resp, version))
	}
	if req.InstanceID != nil && !d.isNew {
		if members := d.members(); c.mayDowngrade(members) {
			resp.Generation, resp.Protocol = c.epoch, new(commonProtocol(members))
			return c.downgrade(now, members, !d.unchanged(), answer)
		}
	}
	return core.Effect{Records: d.recs, Then: func(err error) {
		if live := c.members[m.id]; err == nil && live != nil && c.isCurrent() {
			c.renewSession(now, live)
			c.awaitSync(now, live)
		}
		answer(err)
	}}
}

// acceptsClassic reports whether the migration policy lets a classic member join, and whether it has a protocol in common with the
// other classic members. Without one, the group could not be downgraded.
func (c *Group) acceptsClassic(req *kmsg.JoinGroupRequest) bool {
	migrates := c.s.policy("upgrade") || c.s.policy("downgrade")
	if !migrates || req.ProtocolType != kmeta.ConsumerProtocolType {
		return false
	}
	members := slices.Collect(maps.Values(c.members))
	return slices.ContainsFunc(req.Protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return allSupport(members, p.Name) })
}

// becomeClassic turns an empty consumer group into a classic one, whose first member joins.
func (c *Group) becomeClassic(
	now time.Time, client core.Client, req *kmsg.JoinGroupRequest, reply func(*kmsg.JoinGroupResponse),
) core.Effect {
	s, name := c.s, c.name
	version, id := req.Version, req.MemberID
	recs := append(c.Tombstones(nil), classic.EmptyRecord(name, now))
	return core.Effect{Records: recs, Then: func(err error) {
		g := core.Find[*classic.Group](s.Directory, name)
		if err != nil || g == nil {
			code := core.CodeOf(err)
			if code == 0 {
				code = kerr.UnknownMemberID.Code
			}
			reply(classic.ForVersion(&kmsg.JoinGroupResponse{ErrorCode: code, Generation: -1, MemberID: id}, version))
			return
		}
		s.Watch(name, now)
		s.Emit(core.Event{Group: name, Kind: core.EventMigrated, Cause: "to the classic protocol"})
		if e := g.Join(now, client, req, reply); e.Then != nil {
			e.Then(nil) // as for a new group
		}
	}}
}

func (c *Group) Sync(now time.Time, req *kmsg.SyncGroupRequest, send func(*kmsg.SyncGroupResponse)) core.Effect {
	resp := &kmsg.SyncGroupResponse{MemberAssignment: []byte{}}
	m, code := c.classicMember(req.MemberID, req.InstanceID)
	switch {
	case code != 0:
		resp.ErrorCode = code
	case req.Generation != m.epoch:
		resp.ErrorCode = kerr.IllegalGeneration.Code
	case req.ProtocolType != nil && *req.ProtocolType != kmeta.ConsumerProtocolType,
		req.Protocol != nil && *req.Protocol != m.classic.SupportedProtocols[0].Name:
		resp.ErrorCode = kerr.InconsistentGroupProtocol.Code
	case m.epoch < c.assignmentEpoch && m.state != memberUnrevoked: // a member that must revoke learns here what it keeps
		c.awaitJoin(now, m)
		resp.ErrorCode = kerr.RebalanceInProgress.Code
	default:
		c.renewSession(now, m)
		c.s.Stop(m.sync)
		version := kmeta.AssignmentVersion(m.classic.SupportedProtocols[0].Metadata)
		a := kmeta.ConsumerAssignment{AssignedPartitions: byName(c.s.Image(), m.assigned)}
		resp.ProtocolType, resp.Protocol = new(kmeta.ConsumerProtocolType), new(m.classic.SupportedProtocols[0].Name)
		resp.MemberAssignment = kmeta.AppendAssignment(nil, &a, version)
	}
	return core.Effect{Then: func(error) { send(resp) }}
}

// Leave removes members of either protocol: administrators send LeaveGroup for both.
func (c *Group) Leave(now time.Time, req *kmsg.LeaveGroupRequest, resp *kmsg.LeaveGroupResponse) core.Effect {
	var going []*member
	for _, l := range classic.Leavers(req) {
		id := l.MemberID
		if id == "" && l.InstanceID != nil {
			id = c.static[*l.InstanceID]
		}
		m, code := c.findMember(id, l.InstanceID)
		if code == 0 && !slices.Contains(going, m) {
			going = append(going, m)
		}
		if req.Version < 3 {
			resp.ErrorCode = code
			continue
		}
		resp.Members = append(resp.Members, kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: code})
	}
	if len(going) == 0 {
		return core.Effect{}
	}
	return c.remove(now, going, core.EventLeft, "")
}
