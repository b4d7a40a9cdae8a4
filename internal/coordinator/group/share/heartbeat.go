package share

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A Heartbeat is the outcome of a heartbeat.
type Heartbeat struct {
	Response *kmsg.ShareGroupHeartbeatResponse
	// Initialize is set while partitions of the group wait for their state: see Uninitialized.
	Initialize bool
}

func refusedHeartbeat(r core.Refusal) Heartbeat {
	return Heartbeat{Response: &kmsg.ShareGroupHeartbeatResponse{ErrorCode: r.Code, ErrorMessage: r.Message}}
}

// Heartbeat joins, renews or ends a membership in a share group. Members take their target assignment at once,
// because a partition needs no revocation.
func (s *Groups) Heartbeat(now time.Time, client core.Client, req *kmsg.ShareGroupHeartbeatRequest, reply func(Heartbeat)) core.Effect {
	g, refused := s.admit(req)
	if g == nil {
		return core.Effect{Then: func(error) { reply(refusedHeartbeat(refused)) }}
	}
	id := strings.Clone(req.MemberID)
	if req.MemberEpoch == core.LeaveEpoch {
		return g.remove(id, core.EventLeft, "", func(err error) {
			reply(Heartbeat{
				Response: &kmsg.ShareGroupHeartbeatResponse{ErrorCode: core.CodeOf(err), MemberID: &id, MemberEpoch: core.LeaveEpoch},
			})
		})
	}
	d := draft{Group: *g, id: id, image: s.Image()}
	isNew := g.members[id] == nil
	d.subscribe(client, req)
	changed := false
	checked := g.checked && g.checkedAt == g.s.TopicChanges
	if !checked || d.cause != "" || d.epoch > d.assignmentEpoch || d.member.epoch != d.assignmentEpoch {
		subscribed := subscribedTopics(d.image, d.members)
		d.bump(subscribed)
		d.assign(now)
		changed = d.reconcile()
		d.addTopics(subscribed)
	}
	g.checked, g.checkedAt = len(d.recs) == 0, g.s.TopicChanges
	resp := &kmsg.ShareGroupHeartbeatResponse{
		MemberID: &id, MemberEpoch: d.member.epoch,
		HeartbeatIntervalMillis: int32(s.Duration(g.name, "share.heartbeat.interval.ms", s.config.HeartbeatInterval).Milliseconds()),
	}
	// A member with an older epoch has missed the response that carried its assignment.
	if changed || req.SubscribedTopicNames != nil || req.MemberEpoch != g.members[id].epoch {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range d.member.assigned {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.ID, Partitions: t.Numbers()})
		}
	}
	return core.Effect{Records: d.recs, Then: func(err error) {
		if err != nil {
			reply(refusedHeartbeat(core.Refusal{Code: core.CodeOf(err)}))
			return
		}
		if live := s.live(g.name); live != nil {
			live.renewSession(now, id)
		}
		if isNew {
			s.Emit(core.Event{Group: g.name, Kind: core.EventJoined, Member: id, Generation: d.epoch})
		}
		if d.cause != "" {
			s.Emit(core.Event{Group: g.name, Kind: core.EventRebalance, Generation: d.epoch, Cause: d.cause})
		}
		reply(Heartbeat{resp, !d.topics.initializing.Within(d.topics.initialized)})
	}}
}

// CheckHeartbeat refuses a heartbeat that is invalid whatever the state of its group.
func CheckHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) core.Refusal {
	switch {
	case strings.TrimSpace(req.MemberID) == "":
		return core.Refuse(kerr.InvalidRequest.Code, "MemberId can't be empty.")
	case strings.TrimSpace(req.GroupID) == "":
		return core.Refuse(kerr.InvalidRequest.Code, "GroupId can't be empty.")
	case len(req.GroupID) > core.MaxName || len(req.MemberID) > core.MaxName:
		return core.Refuse(kerr.InvalidRequest.Code, "GroupId and MemberId can't be longer than %d bytes.", core.MaxName)
	case req.RackID != nil && strings.TrimSpace(*req.RackID) == "":
		return core.Refuse(kerr.InvalidRequest.Code, "RackId can't be empty.")
	case req.MemberEpoch == 0 && len(req.SubscribedTopicNames) == 0:
		return core.Refuse(kerr.InvalidRequest.Code, "SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < core.LeaveEpoch:
		return core.Refuse(kerr.InvalidRequest.Code, "MemberEpoch is invalid.")
	}
	return core.Refusal{}
}

// admit returns the group of a heartbeat, or nil and the reason.
func (s *Groups) admit(req *kmsg.ShareGroupHeartbeatRequest) (*Group, core.Refusal) {
	if refused := CheckHeartbeat(req); refused.Code != 0 {
		return nil, refused
	}
	g, refused := s.find(req.GroupID, req.MemberEpoch == 0)
	if g == nil {
		return nil, refused
	}
	switch m := g.members[req.MemberID]; {
	case m == nil && req.MemberEpoch != 0:
		return nil, core.Refuse(kerr.UnknownMemberID.Code, "Member %s is not a member of group %s.", req.MemberID, g.name)
	case m == nil && len(g.members) >= s.config.MaxSize:
		return nil, core.Refuse(kerr.GroupMaxSizeReached.Code,
			"The share group has reached its maximum capacity of %d members.", s.config.MaxSize)
	case req.MemberEpoch > 0 && req.MemberEpoch != m.epoch && req.MemberEpoch != m.previous:
		return nil, core.Refuse(kerr.FencedMemberEpoch.Code,
			"The member epoch is %d, but the group coordinator has %d. The member must rejoin.", req.MemberEpoch, m.epoch)
	}
	return g, core.Refusal{}
}

// A draft is a copy of a group as it will be after recs. It replaces the maps that it changes.
type draft struct {
	Group
	image  *metadata.Image
	id     string
	member member
	cause  string // why the group epoch rises
	recs   []core.Record
}

func (d *draft) add(k kmeta.Key, v kmeta.Value) { d.recs = append(d.recs, core.NewRecord(k, v, 0)) }

// subscribe updates the member from its request, where null means unchanged.
func (d *draft) subscribe(client core.Client, req *kmsg.ShareGroupHeartbeatRequest) {
	was, m := d.members[d.id], &d.member
	if was != nil {
		*m = *was
	}
	m.ClientID = client.ID
	m.ClientHost = client.Host
	m.RackID = cmp.Or(req.RackID, m.RackID)
	if req.SubscribedTopicNames != nil {
		m.SubscribedTopicNames = slices.Compact(slices.Sorted(slices.Values(req.SubscribedTopicNames)))
	}
	switch {
	case was == nil:
		d.cause = "a new member joined"
	case !slices.Equal(m.SubscribedTopicNames, was.SubscribedTopicNames):
		d.cause = "a member's subscription changed"
	case m.ClientID == was.ClientID && m.ClientHost == was.ClientHost && core.SameText(m.RackID, was.RackID):
		return
	}
	d.members = maps.Clone(d.members)
	d.members[d.id] = m
	d.add(&kmeta.ShareGroupMemberMetadataKey{GroupID: d.name, MemberID: d.id}, &m.ShareGroupMemberMetadataValue)
}

// subscribedTopics returns the existing topics that any member subscribes to.
func subscribedTopics(image *metadata.Image, members map[string]*member) map[string]*metadata.Topic {
	all := map[string]*metadata.Topic{}
	for _, m := range members {
		for _, name := range m.SubscribedTopicNames {
			if t := image.Topic(name); t != nil {
				all[t.Name] = t
			}
		}
	}
	return all
}

// bump raises the group epoch if the target assignment is out of date.
func (d *draft) bump(subscribed map[string]*metadata.Topic) {
	hash := core.TopicsHash(subscribed)
	switch {
	case d.cause != "":
	case hash != d.metadataHash:
		d.cause = "topics changed"
	case d.assignmentEpoch >= d.epoch && d.hasUnassigned(subscribed):
		d.cause = "partitions were initialized"
	default:
		return
	}
	d.epoch++
	d.add(&kmeta.ShareGroupMetadataKey{GroupID: d.name}, &kmeta.ShareGroupMetadataValue{Epoch: d.epoch, MetadataHash: hash})
}

func (d *draft) hasUnassigned(subscribed map[string]*metadata.Topic) bool {
	assigned := assignment.Union(slices.Collect(maps.Values(d.target))...)
	for _, t := range subscribed {
		if len(assigned.Of(t.ID)) != len(d.topics.initialized.Of(t.ID)) {
			return true
		}
	}
	return false
}

// assign computes a new target assignment, at most once per share.assignment.interval.ms.
func (d *draft) assign(now time.Time) {
	interval := d.s.Duration(d.name, "share.assignment.interval.ms", d.s.config.AssignmentInterval)
	age := now.UnixMilli() - d.assignedMs
	tooSoon := age >= 0 && age < interval.Milliseconds()
	if d.epoch <= d.assignmentEpoch || tooSoon {
		return
	}
	var in []assignment.Member
	for _, id := range slices.Sorted(maps.Keys(d.members)) {
		in = append(in, assignment.Member{ID: id, Topics: d.members[id].reads(d.image), Previous: d.target[id]})
	}
	next := assignSimple(in, d.topics.initialized)
	for _, m := range in {
		if was, ok := d.target[m.ID]; !ok || !was.Same(next[m.ID]) {
			d.add(&kmeta.ShareGroupTargetAssignmentMemberKey{GroupID: d.name, MemberID: m.ID},
				&kmeta.ShareGroupTargetAssignmentMemberValue{TopicPartitions: next[m.ID].Target()})
		}
	}
	d.target, d.assignmentEpoch = next, d.epoch
	d.add(&kmeta.ShareGroupTargetAssignmentMetadataKey{GroupID: d.name},
		&kmeta.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: d.epoch, AssignmentTimestamp: now.UnixMilli()})
}

func (m *member) reads(image *metadata.Image) map[kmeta.UUID]*metadata.Topic {
	topics := map[kmeta.UUID]*metadata.Topic{}
	for _, name := range m.SubscribedTopicNames {
		if t := image.Topic(name); t != nil {
			topics[t.ID] = t
		}
	}
	return topics
}

// reconcile gives the member the part of its target that it still subscribes to, and reports whether its partitions changed.
func (d *draft) reconcile() (changed bool) {
	m := &d.member
	reads := m.reads(d.image)
	next := d.target[d.id].Where(func(topic kmeta.UUID, _ int32) bool { return reads[topic] != nil })
	changed = !next.Same(m.assigned)
	if m.epoch != d.assignmentEpoch {
		m.previous, m.epoch = m.epoch, d.assignmentEpoch
	} else if !changed {
		return false
	}
	m.assigned = next
	d.add(&kmeta.ShareGroupCurrentMemberAssignmentKey{GroupID: d.name, MemberID: d.id},
		&kmeta.ShareGroupCurrentMemberAssignmentValue{
			MemberEpoch: m.epoch, PreviousMemberEpoch: m.previous, AssignedPartitions: next.Target(),
		})
	return changed
}

// addTopics marks the subscribed partitions that are new to the group as initializing.
func (d *draft) addTopics(subscribed map[string]*metadata.Topic) {
	all := assignment.All(slices.Collect(maps.Values(subscribed)))
	if fresh := all.Without(d.topics.initialized).Without(d.topics.initializing); len(fresh) > 0 {
		d.topics = d.topics.withInitializing(fresh)
		d.recs = append(d.recs, d.topicsRecord(d.topics))
	}
}

func (g *Group) renewSession(now time.Time, id string) {
	m := g.members[id]
	if m == nil {
		return
	}
	if m.session == nil {
		m.session = &core.Timer{Fire: func(now time.Time) core.Effect {
			// If the append fails, the member remains and the next timeout tries again.
			return g.remove(id, core.EventTimedOut, "session timeout", func(error) { g.renewSession(now, id) })
		}}
	}
	g.s.Arm(m.session, now.Add(g.s.Duration(g.name, "share.session.timeout.ms", g.s.config.SessionTimeout)))
}

// remove takes a member out and raises the group epoch.
func (g *Group) remove(id string, kind core.EventKind, cause string, then func(error)) core.Effect {
	rest, epoch := maps.Clone(g.members), g.epoch+1
	delete(rest, id)
	return core.Effect{Records: []core.Record{
		core.Tombstone(&kmeta.ShareGroupCurrentMemberAssignmentKey{GroupID: g.name, MemberID: id}),
		core.Tombstone(&kmeta.ShareGroupTargetAssignmentMemberKey{GroupID: g.name, MemberID: id}),
		core.Tombstone(&kmeta.ShareGroupMemberMetadataKey{GroupID: g.name, MemberID: id}),
		core.NewRecord(&kmeta.ShareGroupMetadataKey{GroupID: g.name},
			&kmeta.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: core.TopicsHash(subscribedTopics(g.s.Image(), rest))}, 0),
	}, Then: func(err error) {
		if err == nil {
			g.s.Emit(core.Event{Group: g.name, Kind: kind, Member: id, Generation: epoch, Cause: cause})
			if len(rest) == 0 {
				g.s.Emit(core.Event{Group: g.name, Kind: core.EventEmpty, Generation: epoch})
			}
		}
		then(err)
	}}
}
