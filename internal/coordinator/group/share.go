package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A shareGroup is a group whose members consume partitions together (KIP-932). Only replay changes it, except for the timers
// and checked. keeps I1
type shareGroup struct {
	s    *Shard
	name string

	epoch        int32
	metadataHash int64
	members      map[string]*shareMember

	assignmentEpoch int32
	assignedMs      int64
	target          map[string]partitions

	topics shareTopics

	checked bool  // a heartbeat has compared the subscribed topics with the image, and neither has changed since
	prune   timer // removes deleted topics from topics
}

type shareMember struct {
	kmeta.ShareGroupMemberMetadataValue
	epoch, previous int32
	assigned        partitions
	session         *timer
}

func newShareGroup(s *Shard, name string) *shareGroup {
	g := &shareGroup{
		s: s, name: strings.Clone(name), epoch: newGroupEpoch, assignmentEpoch: newGroupEpoch,
		members: map[string]*shareMember{}, target: map[string]partitions{},
	}
	g.prune.fire = g.pruneTopics
	return g
}

// A Refusal is an error code with its message. The zero value is success.
type Refusal struct {
	Code    int16
	Message *string
}

func refusal(code int16, format string, args ...any) Refusal {
	return Refusal{code, new(fmt.Sprintf(format, args...))}
}

// share returns nil unless g is a share group. g may be nil.
func (g *group) share() *shareGroup {
	if g == nil {
		return nil
	}
	share, _ := g.other.(*shareGroup)
	return share
}

// findShare returns a share group. With create, an unused id gives a blank group that is not part of the shard.
func (s *Shard) findShare(name string, create bool) (*shareGroup, Refusal) {
	switch g := s.groups[name]; {
	case name == "" || len(name) > maxName:
		return nil, Refusal{Code: codeInvalidGroup}
	case g.share() != nil:
		return g.share(), Refusal{}
	case g != nil:
		return nil, refusal(codeNoGroup, "Group %s is not a share group.", name)
	case create:
		return newShareGroup(s, name), Refusal{}
	}
	return nil, refusal(codeNoGroup, "Group %s not found.", name)
}

// replayShare is Replay for the records of share groups. It returns false for any other record.
func (s *Shard) replayShare(key kmeta.Key, value kmeta.Value) bool {
	group := func(name string) *shareGroup {
		g := s.groups[name].share()
		if g == nil {
			if g = newShareGroup(s, name); value != nil {
				s.groupOf(name).other = g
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
		} else if owner := s.groups[k.GroupID]; owner.share() != nil {
			s.stop(&g.prune)
			owner.other = nil
			owner.keepOrForget()
		}
	case *kmeta.ShareGroupMemberMetadataKey:
		g := group(k.GroupID)
		if v, ok := value.(*kmeta.ShareGroupMemberMetadataValue); ok {
			slices.Sort(v.SubscribedTopicNames)
			g.memberOf(k.MemberID).ShareGroupMemberMetadataValue = *v
		} else if m := g.members[k.MemberID]; m != nil {
			s.stopAll(m.session)
			delete(g.members, k.MemberID)
		}
	case *kmeta.ShareGroupCurrentMemberAssignmentKey:
		// Its tombstone is followed by the member's.
		if v, ok := value.(*kmeta.ShareGroupCurrentMemberAssignmentValue); ok {
			m := group(k.GroupID).memberOf(k.MemberID)
			m.epoch, m.previous, m.assigned = v.MemberEpoch, v.PreviousMemberEpoch, targetOf(v.AssignedPartitions)
		}
	case *kmeta.ShareGroupTargetAssignmentMetadataKey:
		g := group(k.GroupID)
		g.assignmentEpoch, g.assignedMs = newGroupEpoch, 0
		if v, ok := value.(*kmeta.ShareGroupTargetAssignmentMetadataValue); ok {
			g.assignmentEpoch, g.assignedMs = v.AssignmentEpoch, v.AssignmentTimestamp
		}
	case *kmeta.ShareGroupTargetAssignmentMemberKey:
		g := group(k.GroupID)
		delete(g.target, k.MemberID)
		if v, ok := value.(*kmeta.ShareGroupTargetAssignmentMemberValue); ok {
			g.target[k.MemberID] = targetOf(v.TopicPartitions)
		}
	case *kmeta.ShareGroupStatePartitionMetadataKey:
		v, _ := value.(*kmeta.ShareGroupStatePartitionMetadataValue)
		group(k.GroupID).topics = shareTopicsOf(v)
	default:
		return false
	}
	return true
}

func (g *shareGroup) memberOf(id string) *shareMember {
	if g.members[id] == nil {
		g.members[id] = &shareMember{}
	}
	return g.members[id]
}

func (g *shareGroup) kind() string  { return "share" }
func (g *shareGroup) state() string { return occupancy(len(g.members)) }
func (g *shareGroup) size() int     { return len(g.members) }

func (g *shareGroup) loaded(now time.Time) {
	for id := range g.members {
		g.renewSession(now, id)
	}
}

func (g *shareGroup) onImage(now time.Time, d *metadata.Delta) {
	g.checked = g.checked && len(d.Created)+len(d.Deleted)+len(d.Changed) == 0
	for _, t := range d.Deleted {
		if g.topics.has(t.ID) {
			g.s.arm(&g.prune, now)
		}
	}
}

func (g *shareGroup) tombstones(recs []Record) []Record {
	return append(recs,
		tombstone(&kmeta.ShareGroupTargetAssignmentMetadataKey{GroupID: g.name}),
		tombstone(&kmeta.ShareGroupStatePartitionMetadataKey{GroupID: g.name}),
		tombstone(&kmeta.ShareGroupMetadataKey{GroupID: g.name}))
}

// ShareGroupDescribe describes a share group. AuthorizedOperations are the caller's to fill in.
func (s *Shard) ShareGroupDescribe(name string) kmsg.ShareGroupDescribeResponseGroup {
	d := kmsg.NewShareGroupDescribeResponseGroup()
	g, refused := s.findShare(name, false)
	if d.GroupID, d.ErrorCode, d.ErrorMessage = name, refused.Code, refused.Message; g == nil {
		return d
	}
	d.GroupState, d.GroupEpoch, d.AssignmentEpoch, d.Assignor = g.state(), g.epoch, g.assignmentEpoch, "simple"
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		out := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: id, RackID: m.RackID, MemberEpoch: m.epoch, ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.SubscribedTopicNames,
		}
		for _, t := range describe(s.opts.Image(), m.assigned).TopicPartitions {
			out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions, kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
		}
		d.Members = append(d.Members, out)
	}
	return d
}
