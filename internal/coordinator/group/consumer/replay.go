package consumer

import (
	"slices"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// Replay applies a record of a consumer group, and ignores any other.
func (s *Groups) Replay(key kmeta.Key, value kmeta.Value) {
	s.replay(key, value, func(name string) *Group {
		c := s.find(name)
		if c == nil && value != nil {
			c = s.newGroup(name)
			s.Set(name, c)
		}
		return c
	})
}

// replay applies a record to what group returns for its id, unless that is nil.
func (s *Groups) replay(key kmeta.Key, value kmeta.Value, group func(name string) *Group) {
	switch k := key.(type) {
	case *kmeta.ConsumerGroupMetadataKey:
		c := group(k.GroupID)
		if c == nil {
			return
		}
		if v, ok := value.(*kmeta.ConsumerGroupMetadataValue); ok {
			c.epoch, c.metadataHash = v.Epoch, v.MetadataHash
			return
		}
		c.stop()
		s.Set(c.name, nil)
	case *kmeta.ConsumerGroupMemberMetadataKey:
		if c := group(k.GroupID); c != nil {
			v, _ := value.(*kmeta.ConsumerGroupMemberMetadataValue)
			c.replayMember(k.MemberID, v)
		}
	case *kmeta.ConsumerGroupTargetAssignmentMetadataKey:
		if c := group(k.GroupID); c != nil {
			c.assignmentEpoch, c.assignedMs = 0, 0
			if v, ok := value.(*kmeta.ConsumerGroupTargetAssignmentMetadataValue); ok {
				c.assignmentEpoch, c.assignedMs = v.AssignmentEpoch, v.AssignmentTimestamp
			} else {
				clear(c.target)
			}
		}
	case *kmeta.ConsumerGroupTargetAssignmentMemberKey:
		if c := group(k.GroupID); c != nil {
			if v, ok := value.(*kmeta.ConsumerGroupTargetAssignmentMemberValue); ok {
				id := k.MemberID
				if m := c.members[id]; m != nil {
					id = m.id // share the string that the member already has
				}
				c.target[id] = assignment.FromTarget(v.TopicPartitions)
			} else {
				delete(c.target, k.MemberID)
			}
		}
	case *kmeta.ConsumerGroupCurrentMemberAssignmentKey:
		if c := group(k.GroupID); c != nil {
			v, _ := value.(*kmeta.ConsumerGroupCurrentMemberAssignmentValue)
			c.replayCurrent(k.MemberID, v)
		}
	case *kmeta.ConsumerGroupRegularExpressionKey:
		if c := group(k.GroupID); c != nil {
			if v, ok := value.(*kmeta.ConsumerGroupRegularExpressionValue); ok {
				c.regexes[k.RegularExpression] = v.Topics
			} else {
				delete(c.regexes, k.RegularExpression)
				delete(c.resolvedAt, k.RegularExpression)
			}
		}
	}
}

func (c *Group) memberOf(id string) *member {
	m := c.members[id]
	if m == nil {
		m = &member{id: id, assigned: assignment.Set{}, revoking: assignment.Set{}}
		c.members[id] = m
	}
	return m
}

func (c *Group) replayMember(id string, v *kmeta.ConsumerGroupMemberMetadataValue) {
	if v == nil {
		c.drop(id)
		return
	}
	m := c.memberOf(id)
	if m.instance != "" && c.static[m.instance] == id {
		delete(c.static, m.instance)
	}
	c.intern(v)
	m.instance = core.Text(v.InstanceID)
	m.rack = v.RackID
	m.clientID = v.ClientID
	m.clientHost = v.ClientHost
	m.topics = v.SubscribedTopicNames
	m.regex = core.Text(v.SubscribedTopicRegex)
	m.rebalanceTimeoutMs = v.RebalanceTimeoutMs
	m.assignor = v.ServerAssignor
	m.classic = v.ClassicMemberMetadata
	if m.instance != "" {
		c.static[m.instance] = id
	}
}

// intern makes v share the client id, host and subscription of the previously replayed member where they are equal, to save memory.
func (c *Group) intern(v *kmeta.ConsumerGroupMemberMetadataValue) {
	last := &c.s.lastMember
	if last.ClientID == v.ClientID {
		v.ClientID = last.ClientID
	}
	if last.ClientHost == v.ClientHost {
		v.ClientHost = last.ClientHost
	}
	if slices.Equal(last.SubscribedTopicNames, v.SubscribedTopicNames) {
		v.SubscribedTopicNames = last.SubscribedTopicNames
	}
	*last = kmeta.ConsumerGroupMemberMetadataValue{
		ClientID: v.ClientID, ClientHost: v.ClientHost, SubscribedTopicNames: v.SubscribedTopicNames,
	}
}

func (c *Group) replayCurrent(id string, v *kmeta.ConsumerGroupCurrentMemberAssignmentValue) {
	m := c.members[id]
	if v == nil && m == nil {
		return
	}
	if m == nil {
		m = c.memberOf(id)
	}
	c.disown(m)
	if v == nil {
		m.epoch = 0
		m.previous = 0
		m.state = memberStable
		m.assigned = assignment.Set{}
		m.revoking = assignment.Set{}
		return // the member's tombstone follows
	}
	m.epoch = v.MemberEpoch
	m.previous = v.PreviousMemberEpoch
	m.state = v.State
	m.assigned, m.revoking = ownedOf(v.AssignedPartitions, v.MemberEpoch), ownedOf(v.PartitionsPendingRevocation, v.MemberEpoch)
	for _, p := range []assignment.Set{m.assigned, m.revoking} {
		for _, t := range p {
			if c.owners[t.ID] == nil {
				c.owners[t.ID] = map[int32]string{}
			}
			for _, e := range t.Partitions {
				c.owners[t.ID][e.Number] = m.id
			}
		}
	}
}

func (c *Group) disown(m *member) {
	for _, p := range []assignment.Set{m.assigned, m.revoking} {
		for _, t := range p {
			for _, e := range t.Partitions {
				if c.owners[t.ID][e.Number] == m.id {
					delete(c.owners[t.ID], e.Number)
				}
			}
			if len(c.owners[t.ID]) == 0 {
				delete(c.owners, t.ID)
			}
		}
	}
}

// drop removes a member with its partitions and its target. Compaction may have taken their own tombstones during a load.
func (c *Group) drop(id string) {
	delete(c.target, id)
	m := c.members[id]
	if m == nil {
		return
	}
	c.disown(m)
	c.stopTimers(m)
	if m.instance != "" && c.static[m.instance] == m.id {
		delete(c.static, m.instance)
	}
	delete(c.members, m.id)
}

func (c *Group) stop() {
	for _, m := range c.members {
		c.stopTimers(m)
	}
}
