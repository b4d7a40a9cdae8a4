package consumer

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A live group changes its protocol when the first member by the consumer protocol comes, and back when the last of them goes, as
// far as group.consumer.migration.policy lets it. In between, members by the classic protocol are members of a consumer group:
// their generation is their member epoch, and each gets its assignment from the coordinator.

func (s *Groups) policy(way string) bool {
	return strings.EqualFold(s.config.MigrationPolicy, "bidirectional") || strings.EqualFold(s.config.MigrationPolicy, way)
}

// upgrade returns the records that convert a classic group, and the group that they make. The group is nil if it cannot be converted.
func (s *Groups) upgrade(name string, old *classic.Group) ([]core.Record, *Group) {
	v, protocols := old.Snapshot()
	if !s.policy("upgrade") || v.ProtocolType != kmeta.ConsumerProtocolType || len(v.Members) > s.config.MaxSize || len(v.Members) == 0 {
		return nil, nil
	}
	image := s.Image()
	recs := []core.Record{classic.Tombstone(name)}
	var targets, currents []core.Record
	for i, m := range v.Members {
		subscription := m.Subscription
		if subscription == nil {
			subscription = protocols[i][0].Metadata // it joined after the protocol was chosen
		}
		sub, _, err := kmeta.ReadSubscription(subscription)
		if err != nil {
			return nil, nil
		}
		next := &member{
			id: m.MemberID, instance: core.Text(m.GroupInstanceID), rack: sub.RackID, clientID: m.ClientID, clientHost: m.ClientHost,
			topics: sortedTopics(sub.Topics), rebalanceTimeoutMs: m.RebalanceTimeout,
			classic: &kmeta.ClassicMemberMetadata{SessionTimeoutMs: m.SessionTimeout, SupportedProtocols: protocols[i]},
			epoch:   v.Generation, previous: v.Generation, assigned: assignment.Set{}, revoking: assignment.Set{},
		}
		if a, _, err := kmeta.ReadAssignment(m.Assignment); err == nil {
			next.assigned = named(image, a.AssignedPartitions, v.Generation)
		}
		recs = append(recs, next.record(name))
		targets = append(targets, targetRecord(name, next.id, next.assigned))
		currents = append(currents, next.currentRecord(name))
	}
	recs = append(recs, epochRecord(name, v.Generation, 0))
	recs = append(append(recs, targets...), core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: name},
		&kmeta.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: v.Generation}, 0))
	recs = append(recs, currents...)
	c := s.newGroup(name)
	for _, r := range recs {
		key, value, err := r.Decode()
		if err != nil {
			return nil, nil
		}
		s.replay(key, value, func(string) *Group { return c })
	}
	return recs, c
}

func sortedTopics(topics []string) []string {
	topics = slices.Sorted(slices.Values(topics))
	return slices.Compact(topics)
}

// named are partitions by the topics' names; topics that are not there are left out.
func named(image *metadata.Image, in []kmeta.ConsumerTopicPartitions, epoch int32) assignment.Set {
	var g assignment.Builder
	for _, tp := range in {
		if t := image.Topic(tp.Topic); t != nil {
			for _, partition := range tp.Partitions {
				g.Add(t.ID, partition, epoch)
			}
		}
	}
	return g.Set()
}

// byName is the reverse of named.
func byName(image *metadata.Image, p assignment.Set) (out []kmeta.ConsumerTopicPartitions) {
	for _, tp := range p {
		if t := image.TopicByID(tp.ID); t != nil {
			out = append(out, kmeta.ConsumerTopicPartitions{Topic: t.Name, Partitions: tp.Numbers()})
		}
	}
	return out
}

// mayDowngrade is whether a consumer group turns classic when members go.
func (c *Group) mayDowngrade(gone map[string]struct{}) bool {
	left := 0
	for id, m := range c.members {
		if _, ok := gone[id]; ok {
			continue
		}
		if m.classic == nil || len(m.classic.SupportedProtocols) == 0 {
			return false
		}
		left++
	}
	return left > 0 && left <= c.s.classic.MaxSize && c.s.policy("downgrade")
}

// downgrade makes a classic group of what is left. Its members have the assignments that they had, and join anew. The group's epoch
// becomes its generation as it is: members may still commit what they read before they hear that they must join.
func (c *Group) downgrade(now time.Time, gone map[string]struct{}, told func(error)) core.Effect {
	s, name := c.s, c.name
	s.DowngradedAt = now
	image := s.Image()
	var recs []core.Record
	v := &kmeta.GroupMetadataValue{ProtocolType: kmeta.ConsumerProtocolType, Generation: c.epoch, CurrentStateTimestamp: now.UnixMilli()}
	protocol := c.commonProtocol(gone)
	v.Protocol = &protocol
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		recs = append(recs, removal(name, id)...)
		m := c.members[id]
		if _, ok := gone[id]; ok {
			continue
		}
		a := kmeta.ConsumerAssignment{AssignedPartitions: byName(image, m.assigned)}
		to := kmeta.ClassicMember{
			MemberID: id, ClientID: m.clientID, ClientHost: m.clientHost, RebalanceTimeout: m.rebalanceTimeoutMs, SessionTimeout: m.classic.SessionTimeoutMs,
			Assignment: kmeta.AppendAssignment(nil, &a, 1),
		}
		if m.instance != "" {
			to.GroupInstanceID = &m.instance
		}
		for _, p := range m.classic.SupportedProtocols {
			if p.Name == protocol {
				to.Subscription = p.Metadata
			}
		}
		if v.Leader == nil {
			v.Leader = new(id)
		}
		v.Members = append(v.Members, to)
	}
	for id := range c.target {
		if c.members[id] == nil {
			recs = append(recs, core.Tombstone(&kmeta.ConsumerGroupTargetAssignmentMemberKey{GroupID: name, MemberID: id}))
		}
	}
	for _, regex := range slices.Sorted(maps.Keys(c.regexes)) {
		recs = append(recs, core.Tombstone(&kmeta.ConsumerGroupRegularExpressionKey{GroupID: name, RegularExpression: regex}))
	}
	recs = append(recs,
		core.Tombstone(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: name}),
		core.Tombstone(&kmeta.ConsumerGroupMetadataKey{GroupID: name}),
		core.NewRecord(&kmeta.GroupMetadataKey{Group: name}, v, 3))
	return core.Effect{Records: recs, Then: func(err error) {
		told(err)
		if g := core.Find[*classic.Group](s.Directory, name); err == nil && g != nil {
			s.Watch(name, now)
			s.Emit(core.Event{Group: name, Kind: core.EventMigrated, Cause: "to the classic protocol"})
			g.Rebalance(now, "the group was downgraded to the classic protocol")
		}
	}}
}

// commonProtocol is one that all who are left support, the earliest of the first of them; empty if there is none.
func (c *Group) commonProtocol(gone map[string]struct{}) string {
	counts, n := map[string]int{}, 0
	var first []kmeta.ClassicProtocol
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		m := c.members[id]
		if _, ok := gone[id]; ok || m.classic == nil {
			continue
		}
		if n++; first == nil {
			first = m.classic.SupportedProtocols
		}
		for _, p := range m.classic.SupportedProtocols {
			counts[p.Name]++
		}
	}
	for _, p := range first {
		if counts[p.Name] == n {
			return p.Name
		}
	}
	return ""
}
