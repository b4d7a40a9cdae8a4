package consumer

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
)

// Heartbeat handles ConsumerGroupHeartbeat v0-1, by which a member joins, renews its session and leaves. From v1 on, the member
// chooses its id and may subscribe by a regular expression, which is RE2 and must match a whole topic name. The response never
// waits for other members. classicInLog says that the log has the record of a classic group with this id.
func (s *Groups) Heartbeat(
	now time.Time, client core.Client, req *kmsg.ConsumerGroupHeartbeatRequest, classicInLog bool,
	reply func(*kmsg.ConsumerGroupHeartbeatResponse),
) core.Effect {
	refuse := func(code int16, format string, args ...any) core.Effect {
		resp := &kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, ErrorCode: code, ErrorMessage: new(fmt.Sprintf(format, args...))}
		return core.Effect{Then: func(error) { reply(resp) }}
	}
	if code, message := s.checkHeartbeat(req); code != 0 {
		return refuse(code, "%s", message)
	}
	g, _ := s.Find(req.Group)
	c, _ := g.(*Group)
	old, _ := g.(*classic.Group)
	if req.MemberEpoch < 0 {
		if c == nil {
			return refuse(kerr.GroupIDNotFound.Code, "Group %s not found.", req.Group)
		}
		return c.leave(now, req, reply)
	}
	var converted conversion
	switch {
	case c != nil:
	case g != nil && old == nil:
		return refuse(kerr.GroupIDNotFound.Code, "Group %s is not a consumer group.", req.Group)
	case req.MemberEpoch != 0:
		return refuse(kerr.GroupIDNotFound.Code, "Group %s not found.", req.Group)
	case old != nil && old.Active():
		var err error
		converted, err = s.upgrade(strings.Clone(req.Group), old)
		if err != nil {
			return refuse(kerr.GroupIDNotFound.Code, "Cannot upgrade classic group %s to consumer group because %v.", req.Group, err)
		}
		c = converted.group
	default:
		c = s.newGroup(strings.Clone(req.Group))
		if classicInLog {
			converted.recs = []core.Record{classic.Tombstone(c.name)}
		}
	}
	d, code, message := c.admit(now, client, req)
	if code != 0 {
		return refuse(code, "%s", message)
	}
	d.recs, d.bumped = converted.recs, converted.rebalance
	d.subscribe()
	d.bump()
	d.assign()
	d.reconcile()
	m, image := d.m, s.Image()
	resp := &kmsg.ConsumerGroupHeartbeatResponse{
		Version: req.Version, MemberID: &m.id, MemberEpoch: m.epoch,
		HeartbeatIntervalMillis: int32(s.Duration(c.name, "consumer.heartbeat.interval.ms", s.config.HeartbeatInterval).Milliseconds()),
	}
	if req.MemberEpoch == 0 || isFullRequest(req) || !m.assigned.Same(d.was.assigned) {
		resp.Assignment = response(m.assigned)
	}
	return core.Effect{Records: d.recs, Then: func(err error) {
		if err != nil {
			reply(&kmsg.ConsumerGroupHeartbeatResponse{Version: resp.Version, ErrorCode: core.CodeOf(err)})
			return
		}
		if g := s.find(c.name); g != nil {
			s.Watch(g.name, now)
			if s.Image() == image {
				g.hashedAt = g.s.TopicChanges
				if d.resolved {
					g.resolutions()[m.regex] = now
				}
			}
			if len(converted.recs) > 0 {
				s.Emit(core.Event{Group: g.name, Kind: core.EventMigrated, Cause: "to the consumer protocol"})
				g.Loaded(now)
			}
			if live := g.members[m.id]; live != nil {
				g.renewSession(now, live)
				if !m.revoking.Same(d.was.revoking) || d.was.classic != nil { // each revocation has the whole timeout
					s.Stop(live.rebalance, live.sync)
				}
				g.watchRevocation(now, live)
			}
		}
		d.emitEvents()
		reply(resp)
	}}
}

// isFullRequest reports whether a heartbeat has all fields set, as it does after the member has seen an error or a timeout.
func isFullRequest(req *kmsg.ConsumerGroupHeartbeatRequest) bool {
	return req.RebalanceTimeoutMillis != -1 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
}

func (s *Groups) checkHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) (int16, string) {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	switch {
	case strings.TrimSpace(req.Group) == "":
		return kerr.InvalidRequest.Code, "GroupId can't be empty."
	case len(req.Group) > core.MaxName || len(req.MemberID) > core.MaxName || len(core.Text(req.InstanceID)) > core.MaxName ||
		len(core.Text(req.SubscribedTopicRegex)) > core.MaxName:
		return kerr.InvalidRequest.Code, fmt.Sprintf(
			"GroupId, MemberId, InstanceId and SubscribedTopicRegex can't be longer than %d bytes.", core.MaxName)
	case blank(req.InstanceID):
		return kerr.InvalidRequest.Code, "InstanceId can't be empty."
	case blank(req.RackID):
		return kerr.InvalidRequest.Code, "RackId can't be empty."
	case (req.Version >= 1 || req.MemberEpoch != 0) && strings.TrimSpace(req.MemberID) == "":
		return kerr.InvalidRequest.Code, "MemberId can't be empty."
	case req.MemberEpoch == 0 && req.RebalanceTimeoutMillis == -1:
		return kerr.InvalidRequest.Code, "RebalanceTimeoutMs must be provided in first request."
	case req.MemberEpoch == 0 && (req.Topics == nil || len(req.Topics) > 0):
		return kerr.InvalidRequest.Code, "TopicPartitions must be empty when (re-)joining."
	case req.MemberEpoch == 0 && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return kerr.InvalidRequest.Code, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
	case req.MemberEpoch == core.StaticLeaveEpoch && req.InstanceID == nil:
		return kerr.InvalidRequest.Code, "InstanceId can't be null."
	case req.MemberEpoch < core.StaticLeaveEpoch:
		return kerr.InvalidRequest.Code, fmt.Sprintf("MemberEpoch is %d, but must be greater than or equal to -2.", req.MemberEpoch)
	case req.ServerAssignor != nil && !slices.Contains(s.config.Assignors, *req.ServerAssignor):
		return kerr.UnsupportedAssignor.Code, fmt.Sprintf("ServerAssignor %s is not supported. Supported assignors: %s.",
			*req.ServerAssignor, strings.Join(s.config.Assignors, ", "))
	}
	if r := core.Text(req.SubscribedTopicRegex); r != "" {
		if _, err := regexp.Compile(r); err != nil {
			return kerr.InvalidRegularExpression.Code,
				fmt.Sprintf("SubscribedTopicRegex `%s` is not a valid regular expression: %v.", r, err)
		}
	}
	return 0, ""
}

// admit returns a draft for the member that sent a heartbeat, which may be a new one. It does not change the group.
func (c *Group) admit(now time.Time, client core.Client, req *kmsg.ConsumerGroupHeartbeatRequest) (*draft, int16, string) {
	d := c.newDraft(now)
	d.session = client.Session
	d.reported = req.Topics != nil
	d.owned = requested(req.Topics)
	id := req.MemberID
	m := c.members[id]
	joins := req.MemberEpoch == 0
	if req.InstanceID != nil {
		holder := c.members[c.static[*req.InstanceID]]
		switch {
		case holder == nil && !joins:
			return nil, kerr.UnknownMemberID.Code, fmt.Sprintf("Instance id %s is unknown.", *req.InstanceID)
		case joins && m != nil && m.instance != *req.InstanceID:
			refused := core.OtherInstance(id, *req.InstanceID)
			return nil, refused.Code, *refused.Message
		case holder == nil, holder.id == id:
		case !joins:
			return nil, kerr.FencedInstanceID.Code, fmt.Sprintf("Static member %s with instance id %s was fenced.", id, *req.InstanceID)
		case holder.epoch != core.StaticLeaveEpoch && holder.classic == nil: // a static classic member stops without leaving
			return nil, kerr.UnreleasedInstanceID.Code, fmt.Sprintf(
				"Static member %s with instance id %s cannot join the group because the instance id is owned by another member.",
				id, *req.InstanceID)
		default:
			d.replaced = holder.id
			m = holder
			if id == "" { // version 0
				id = c.s.NewID().String()
			}
		}
	}
	switch {
	case m == nil && !joins:
		return nil, kerr.UnknownMemberID.Code, fmt.Sprintf("Member %s is not a member of group %s.", id, c.name)
	case m == nil && len(c.members) >= c.s.config.MaxSize:
		return nil, kerr.GroupMaxSizeReached.Code,
			fmt.Sprintf("The consumer group has reached its maximum capacity of %d members.", c.s.config.MaxSize)
	case m == nil:
		if id == "" {
			id = c.s.NewID().String()
		}
		m = &member{assigned: assignment.Set{}, revoking: assignment.Set{}, rebalanceTimeoutMs: -1}
		d.isNew = true
	case !joins && req.MemberEpoch != m.epoch:
		// If a response was lost, the member sends its previous epoch.
		missedResponse := req.MemberEpoch < m.epoch && req.MemberEpoch == m.previous && d.reported && d.owned.Within(m.assigned)
		if !missedResponse {
			fenced := core.FencedEpoch("consumer", req.MemberEpoch, m.epoch)
			return nil, fenced.Code, *fenced.Message
		}
	}
	d.was = *m
	next := *m
	d.m = &next
	next.id = strings.Clone(id)
	next.timers = timers{}
	if d.replaced != "" {
		next.epoch, next.previous = 0, 0
	} else if joins && !d.isNew && m.epoch == core.StaticLeaveEpoch {
		next.epoch, next.previous = 0, 0
	}
	next.update(client, req)
	return d, 0, ""
}

// update applies a heartbeat to a member. A null field means unchanged. It copies the strings of the request.
func (m *member) update(client core.Client, req *kmsg.ConsumerGroupHeartbeatRequest) {
	m.clientID, m.clientHost = strings.Clone(client.ID), strings.Clone(client.Host)
	if req.InstanceID != nil {
		m.instance = strings.Clone(*req.InstanceID)
	}
	if req.RackID != nil {
		m.rack = new(strings.Clone(*req.RackID))
	}
	if req.RebalanceTimeoutMillis != -1 {
		m.rebalanceTimeoutMs = req.RebalanceTimeoutMillis
	}
	if req.ServerAssignor != nil {
		m.assignor = new(strings.Clone(*req.ServerAssignor))
	}
	if req.SubscribedTopicNames != nil {
		m.topics = make([]string, 0, len(req.SubscribedTopicNames))
		for _, t := range req.SubscribedTopicNames {
			m.topics = append(m.topics, strings.Clone(t))
		}
		slices.Sort(m.topics)
		m.topics = slices.Compact(m.topics)
	}
	if req.SubscribedTopicRegex != nil {
		m.regex = strings.Clone(*req.SubscribedTopicRegex)
	}
	m.classic = nil
}
