package share

import (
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

// Config is the broker's settings for share groups.
type Config struct {
	SessionTimeout, HeartbeatInterval, AssignmentInterval core.Bounded
	MaxSize                                               int
}

// Groups serves the share groups of a shard.
type Groups struct {
	*core.Env
	config *Config
}

// NewGroups reads c at each event, so the caller may change it in between.
func NewGroups(env *core.Env, c *Config) *Groups { return &Groups{env, c} }

func (s *Groups) live(name string) *Group { return core.Find[*Group](s.Directory, name) }

// A Group is a group whose members consume partitions together (KIP-932). Only replay changes it, except for the timers
// and checked. keeps I1
type Group struct {
	s    *Groups
	name string

	epoch        int32
	metadataHash int64
	members      map[string]*member

	assignmentEpoch int32
	assignedMs      int64
	target          map[string]assignment.Set

	topics topicStates

	checked   bool       // a heartbeat has compared the subscribed topics with the image, and neither has changed since
	checkedAt uint64     // TopicChanges when checked was set
	prune     core.Timer // removes deleted topics from topics
}

type member struct {
	kmeta.ShareGroupMemberMetadataValue
	epoch, previous int32
	assigned        assignment.Set
	session         *core.Timer
}

func (s *Groups) newGroup(name string) *Group {
	g := &Group{
		s: s, name: strings.Clone(name), epoch: core.NewGroupEpoch, assignmentEpoch: core.NewGroupEpoch,
		members: map[string]*member{}, target: map[string]assignment.Set{},
	}
	g.prune.Fire = g.pruneTopics
	return g
}

// find returns a share group. With create, an unused id gives a blank group that is not part of the shard.
func (s *Groups) find(name string, create bool) (*Group, core.Refusal) {
	found, used := s.Find(name)
	switch g, _ := found.(*Group); {
	case name == "" || len(name) > core.MaxName:
		return nil, core.Refusal{Code: kerr.InvalidGroupID.Code}
	case g != nil:
		return g, core.Refusal{}
	case used:
		return nil, core.Refuse(kerr.GroupIDNotFound.Code, "Group %s is not a share group.", name)
	case create:
		return s.newGroup(name), core.Refusal{}
	}
	return nil, core.Refuse(kerr.GroupIDNotFound.Code, "Group %s not found.", name)
}

// Replay applies a record of a share group. It returns false for any other record.
func (s *Groups) Replay(key kmeta.Key, value kmeta.Value) bool {
	group := func(name string) *Group {
		g := s.live(name)
		if g == nil {
			g = s.newGroup(name)
			if value != nil {
				s.Set(name, g)
			}
		}
		g.checked = false
		return g
	}
	switch k := key.(type) {
	case *kmeta.ShareGroupMetadataKey:
		g := group(k.GroupID)
		if v, ok := value.(*kmeta.ShareGroupMetadataValue); ok {
			g.epoch, g.metadataHash = v.Epoch, v.MetadataHash
		} else if s.live(k.GroupID) != nil {
			s.Stop(&g.prune)
			s.Set(k.GroupID, nil)
		}
	case *kmeta.ShareGroupMemberMetadataKey:
		g := group(k.GroupID)
		if v, ok := value.(*kmeta.ShareGroupMemberMetadataValue); ok {
			slices.Sort(v.SubscribedTopicNames)
			g.memberOf(k.MemberID).ShareGroupMemberMetadataValue = *v
		} else if m := g.members[k.MemberID]; m != nil {
			s.Stop(m.session)
			delete(g.members, k.MemberID)
			delete(g.target, k.MemberID)
		}
	case *kmeta.ShareGroupCurrentMemberAssignmentKey:
		// Its tombstone is followed by the member's.
		if v, ok := value.(*kmeta.ShareGroupCurrentMemberAssignmentValue); ok {
			m := group(k.GroupID).memberOf(k.MemberID)
			m.epoch = v.MemberEpoch
			m.previous = v.PreviousMemberEpoch
			m.assigned = assignment.FromTarget(v.AssignedPartitions)
		}
	case *kmeta.ShareGroupTargetAssignmentMetadataKey:
		g := group(k.GroupID)
		g.assignmentEpoch, g.assignedMs = core.NewGroupEpoch, 0
		if v, ok := value.(*kmeta.ShareGroupTargetAssignmentMetadataValue); ok {
			g.assignmentEpoch, g.assignedMs = v.AssignmentEpoch, v.AssignmentTimestamp
		} else {
			clear(g.target)
		}
	case *kmeta.ShareGroupTargetAssignmentMemberKey:
		g := group(k.GroupID)
		delete(g.target, k.MemberID)
		if v, ok := value.(*kmeta.ShareGroupTargetAssignmentMemberValue); ok {
			g.target[k.MemberID] = assignment.FromTarget(v.TopicPartitions)
		}
	case *kmeta.ShareGroupStatePartitionMetadataKey:
		v, _ := value.(*kmeta.ShareGroupStatePartitionMetadataValue)
		group(k.GroupID).topics = topicStatesOf(v)
	default:
		return false
	}
	return true
}

func (g *Group) memberOf(id string) *member {
	if g.members[id] == nil {
		g.members[id] = &member{}
	}
	return g.members[id]
}

func (g *Group) Listing() (groupType, protocolType, state string) { return "share", "share", g.state() }
func (g *Group) Size() int                                        { return len(g.members) }
func (g *Group) Empty() bool                                      { return len(g.members) == 0 }

func (g *Group) state() string {
	if g.Empty() {
		return "Empty"
	}
	return "Stable"
}

// A share group has no committed offsets.

func (g *Group) Subscribed(string) bool       { return false }
func (g *Group) Roster() core.Roster          { return core.Roster{} }
func (g *Group) MayFetch(string, int32) int16 { return 0 }
func (g *Group) MayCommit(time.Time, core.Committer) core.Permission {
	return core.Permission{Code: kerr.GroupIDNotFound.Code}
}

func (g *Group) Loaded(now time.Time) {
	for id := range g.members {
		g.renewSession(now, id)
	}
}

// TopicDeleted schedules the removal of a topic from the group.
func (g *Group) TopicDeleted(now time.Time, t *metadata.Topic) {
	if g.topics.has(t.ID) {
		g.s.Arm(&g.prune, now)
	}
}

func (g *Group) Tombstones(recs []core.Record) []core.Record {
	return append(recs,
		core.Tombstone(&kmeta.ShareGroupTargetAssignmentMetadataKey{GroupID: g.name}),
		core.Tombstone(&kmeta.ShareGroupStatePartitionMetadataKey{GroupID: g.name}),
		core.Tombstone(&kmeta.ShareGroupMetadataKey{GroupID: g.name}))
}

// Describe describes a share group. AuthorizedOperations are the caller's to fill in.
func (s *Groups) Describe(name string) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	g, refused := s.find(name, false)
	d.GroupID = name
	d.ErrorCode = refused.Code
	d.ErrorMessage = refused.Message
	if g == nil {
		return d
	}
	d.GroupState = g.state()
	d.GroupEpoch = g.epoch
	d.AssignmentEpoch = g.assignmentEpoch
	d.Assignor = "simple"
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		out := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: id, RackID: m.RackID, MemberEpoch: m.epoch, ClientID: m.ClientID, ClientHost: m.ClientHost,
			SubscribedTopicNames: m.SubscribedTopicNames,
		}
		for _, t := range m.assigned.Describe(s.Image()).TopicPartitions {
			out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
		}
		d.Members = append(d.Members, out)
	}
	return d
}
