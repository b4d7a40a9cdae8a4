package group

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A ShareHeartbeat is the outcome of a heartbeat.
type ShareHeartbeat struct {
	Response *kmsg.ShareGroupHeartbeatResponse
	// Initialize is set while partitions of the group wait for their state: see UninitializedSharePartitions.
	Initialize bool
}

func refusedHeartbeat(r Refusal) ShareHeartbeat {
	return ShareHeartbeat{Response: &kmsg.ShareGroupHeartbeatResponse{ErrorCode: r.Code, ErrorMessage: r.Message}}
}

// ShareGroupHeartbeat joins, renews or ends a membership in a share group. Members take their target assignment at once,
// because a partition needs no revocation.
func (s *Shard) ShareGroupHeartbeat(now time.Time, client Client, req *kmsg.ShareGroupHeartbeatRequest, reply func(ShareHeartbeat)) Effect {
	g, refused := s.admitShare(req)
	if g == nil {
		return Effect{Then: func(error) { reply(refusedHeartbeat(refused)) }}
	}
	id := strings.Clone(req.MemberID)
	if req.MemberEpoch == leaveEpoch {
		return g.remove(id, EventLeft, "", func(err error) {
			reply(ShareHeartbeat{Response: &kmsg.ShareGroupHeartbeatResponse{ErrorCode: codeOf(err), MemberID: &id, MemberEpoch: leaveEpoch}})
		})
	}
	d := shareDraft{shareGroup: *g, id: id, image: s.opts.Image()}
	isNew := g.members[id] == nil
	d.subscribe(client, req)
	changed := false
	if !g.checked || d.cause != "" || d.epoch > d.assignmentEpoch || d.member.epoch != d.assignmentEpoch {
		subscribed := subscribedTopics(d.image, d.members)
		d.bump(subscribed)
		d.assign(now)
		changed = d.reconcile()
		d.addTopics(subscribed)
	}
	g.checked = len(d.recs) == 0
	resp := &kmsg.ShareGroupHeartbeatResponse{
		MemberID: &id, MemberEpoch: d.member.epoch,
		HeartbeatIntervalMillis: int32(s.bounded(g.name, "share.heartbeat.interval.ms", s.config.ShareHeartbeatInterval).Milliseconds()),
	}
	// A member with an older epoch has missed the response that carried its assignment.
	if changed || req.SubscribedTopicNames != nil || req.MemberEpoch != g.members[id].epoch {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range d.member.assigned {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.topic, Partitions: t.numbers()})
		}
	}
	return Effect{Records: d.recs, Then: func(err error) {
		if err != nil {
			reply(refusedHeartbeat(Refusal{Code: codeOf(err)}))
			return
		}
		if live := s.groups[g.name].share(); live != nil {
			live.renewSession(now, id)
		}
		if isNew {
			s.event(Event{Group: g.name, Kind: EventJoined, Member: id, Generation: d.epoch})
		}
		if d.cause != "" {
			s.event(Event{Group: g.name, Kind: EventRebalance, Generation: d.epoch, Cause: d.cause})
		}
		reply(ShareHeartbeat{resp, !d.topics.initializing.within(d.topics.initialized)})
	}}
}

// CheckShareHeartbeat refuses a heartbeat that is invalid whatever the state of its group.
func CheckShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) Refusal {
	switch {
	case strings.TrimSpace(req.MemberID) == "":
		return refusal(codeInvalidRequest, "MemberId can't be empty.")
	case strings.TrimSpace(req.GroupID) == "":
		return refusal(codeInvalidRequest, "GroupId can't be empty.")
	case len(req.GroupID) > maxName || len(req.MemberID) > maxName:
		return refusal(codeInvalidRequest, "GroupId and MemberId can't be longer than %d bytes.", maxName)
	case req.RackID != nil && strings.TrimSpace(*req.RackID) == "":
		return refusal(codeInvalidRequest, "RackId can't be empty.")
	case req.MemberEpoch == 0 && len(req.SubscribedTopicNames) == 0:
		return refusal(codeInvalidRequest, "SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < leaveEpoch:
		return refusal(codeInvalidRequest, "MemberEpoch is invalid.")
	}
	return Refusal{}
}

// admitShare returns the group of a heartbeat, or nil and the reason.
func (s *Shard) admitShare(req *kmsg.ShareGroupHeartbeatRequest) (*shareGroup, Refusal) {
	if refused := CheckShareHeartbeat(req); refused.Code != 0 {
		return nil, refused
	}
	g, refused := s.findShare(req.GroupID, req.MemberEpoch == 0)
	if g == nil {
		return nil, refused
	}
	switch m := g.members[req.MemberID]; {
	case m == nil && req.MemberEpoch != 0:
		return nil, refusal(codeUnknownMember, "Member %s is not a member of group %s.", req.MemberID, g.name)
	case m == nil && len(g.members) >= s.config.ShareMaxSize:
		return nil, refusal(codeGroupFull, "The share group has reached its maximum capacity of %d members.", s.config.ShareMaxSize)
	case req.MemberEpoch > 0 && req.MemberEpoch != m.epoch && req.MemberEpoch != m.previous:
		return nil, refusal(codeFencedEpoch, "The member epoch is %d, but the group coordinator has %d. The member must rejoin.", req.MemberEpoch, m.epoch)
	}
	return g, Refusal{}
}

// A shareDraft is a copy of a group as it will be after recs. It replaces the maps that it changes.
type shareDraft struct {
	shareGroup
	image  *metadata.Image
	id     string
	member shareMember
	cause  string // why the group epoch rises
	recs   []Record
}

func (d *shareDraft) add(k kmeta.Key, v kmeta.Value) { d.recs = append(d.recs, newRecord(k, v, 0)) }

// subscribe updates the member from its request, where null means unchanged.
func (d *shareDraft) subscribe(client Client, req *kmsg.ShareGroupHeartbeatRequest) {
	was, m := d.members[d.id], &d.member
	if was != nil {
		*m = *was
	}
	m.ClientID, m.ClientHost, m.RackID = client.ID, client.Host, cmp.Or(req.RackID, m.RackID)
	if req.SubscribedTopicNames != nil {
		m.SubscribedTopicNames = slices.Compact(slices.Sorted(slices.Values(req.SubscribedTopicNames)))
	}
	switch {
	case was == nil:
		d.cause = "a new member joined"
	case !slices.Equal(m.SubscribedTopicNames, was.SubscribedTopicNames):
		d.cause = "a member's subscription changed"
	case m.ClientID == was.ClientID && m.ClientHost == was.ClientHost && samePtr(m.RackID, was.RackID):
		return
	}
	d.members = maps.Clone(d.members)
	d.members[d.id] = m
	d.add(&kmeta.ShareGroupMemberMetadataKey{GroupID: d.name, MemberID: d.id}, &m.ShareGroupMemberMetadataValue)
}

// subscribedTopics returns the existing topics that any member subscribes to.
func subscribedTopics(image *metadata.Image, members map[string]*shareMember) map[string]*metadata.Topic {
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
func (d *shareDraft) bump(subscribed map[string]*metadata.Topic) {
	hash := topicsHash(subscribed)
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

func (d *shareDraft) hasUnassigned(subscribed map[string]*metadata.Topic) bool {
	assigned := union(slices.Collect(maps.Values(d.target))...)
	for _, t := range subscribed {
		if len(assigned.of(t.ID)) != len(d.topics.initialized.of(t.ID)) {
			return true
		}
	}
	return false
}

// assign computes a new target assignment, at most once per share.assignment.interval.ms.
func (d *shareDraft) assign(now time.Time) {
	interval := d.s.bounded(d.name, "share.assignment.interval.ms", d.s.config.ShareAssignmentInterval)
	if age := now.UnixMilli() - d.assignedMs; d.epoch <= d.assignmentEpoch || age >= 0 && age < interval.Milliseconds() {
		return
	}
	var in []assignee
	for _, id := range slices.Sorted(maps.Keys(d.members)) {
		in = append(in, assignee{id: id, topics: d.members[id].reads(d.image), has: d.target[id]})
	}
	next := assignShared(in, d.topics.initialized)
	for _, m := range in {
		if was, ok := d.target[m.id]; !ok || !was.same(next[m.id]) {
			d.add(&kmeta.ShareGroupTargetAssignmentMemberKey{GroupID: d.name, MemberID: m.id},
				&kmeta.ShareGroupTargetAssignmentMemberValue{TopicPartitions: next[m.id].target()})
		}
	}
	d.target, d.assignmentEpoch = next, d.epoch
	d.add(&kmeta.ShareGroupTargetAssignmentMetadataKey{GroupID: d.name},
		&kmeta.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: d.epoch, AssignmentTimestamp: now.UnixMilli()})
}

func (m *shareMember) reads(image *metadata.Image) map[kmeta.UUID]*metadata.Topic {
	topics := map[kmeta.UUID]*metadata.Topic{}
	for _, name := range m.SubscribedTopicNames {
		if t := image.Topic(name); t != nil {
			topics[t.ID] = t
		}
	}
	return topics
}

// reconcile gives the member the part of its target that it still subscribes to, and reports whether its partitions changed.
func (d *shareDraft) reconcile() (changed bool) {
	m := &d.member
	reads := m.reads(d.image)
	next := d.target[d.id].where(func(topic kmeta.UUID, _ int32) bool { return reads[topic] != nil })
	changed = !next.same(m.assigned)
	if m.epoch != d.assignmentEpoch {
		m.previous, m.epoch = m.epoch, d.assignmentEpoch
	} else if !changed {
		return false
	}
	m.assigned = next
	d.add(&kmeta.ShareGroupCurrentMemberAssignmentKey{GroupID: d.name, MemberID: d.id},
		&kmeta.ShareGroupCurrentMemberAssignmentValue{MemberEpoch: m.epoch, PreviousMemberEpoch: m.previous, AssignedPartitions: next.target()})
	return changed
}

// addTopics marks the subscribed partitions that are new to the group as initializing.
func (d *shareDraft) addTopics(subscribed map[string]*metadata.Topic) {
	if fresh := allPartitions(slices.Collect(maps.Values(subscribed))).without(d.topics.initialized).without(d.topics.initializing); len(fresh) > 0 {
		d.topics = d.topics.withInitializing(fresh)
		d.recs = append(d.recs, d.topicsRecord(d.topics))
	}
}

func (g *shareGroup) renewSession(now time.Time, id string) {
	m := g.members[id]
	if m == nil {
		return
	}
	if m.session == nil {
		m.session = &timer{fire: func(now time.Time) Effect {
			// If the append fails, the member remains and the next timeout tries again.
			return g.remove(id, EventTimedOut, "session timeout", func(error) { g.renewSession(now, id) })
		}}
	}
	g.s.arm(m.session, now.Add(g.s.bounded(g.name, "share.session.timeout.ms", g.s.config.ShareSessionTimeout)))
}

// remove takes a member out and raises the group epoch.
func (g *shareGroup) remove(id string, kind EventKind, cause string, then func(error)) Effect {
	rest, epoch := maps.Clone(g.members), g.epoch+1
	delete(rest, id)
	return Effect{Records: []Record{
		tombstone(&kmeta.ShareGroupCurrentMemberAssignmentKey{GroupID: g.name, MemberID: id}),
		tombstone(&kmeta.ShareGroupTargetAssignmentMemberKey{GroupID: g.name, MemberID: id}),
		tombstone(&kmeta.ShareGroupMemberMetadataKey{GroupID: g.name, MemberID: id}),
		newRecord(&kmeta.ShareGroupMetadataKey{GroupID: g.name},
			&kmeta.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: topicsHash(subscribedTopics(g.s.opts.Image(), rest))}, 0),
	}, Then: func(err error) {
		if err == nil {
			g.s.event(Event{Group: g.name, Kind: kind, Member: id, Generation: epoch, Cause: cause})
			if len(rest) == 0 {
				g.s.event(Event{Group: g.name, Kind: EventEmpty, Generation: epoch})
			}
		}
		then(err)
	}}
}
