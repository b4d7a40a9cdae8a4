package consumer

import (
	"errors"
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

// A live classic group is upgraded when the first member with the consumer protocol joins, and downgraded when the last one
// leaves, as far as group.consumer.migration.policy allows. In between, classic members belong to a consumer group: their
// generation is their member epoch, and they get their assignments from the coordinator.

func (s *Groups) policy(way string) bool {
	return strings.EqualFold(s.config.MigrationPolicy, "bidirectional") || strings.EqualFold(s.config.MigrationPolicy, way)
}

// The reasons why a classic group cannot be upgraded, in Kafka's words.
var (
	errUpgradeDisabled = errors.New("online upgrade is disabled")
	errNotConsumers    = errors.New("the group does not use the consumer embedded protocol")
	errTooLarge        = errors.New("the group size exceeds the consumer group maximum size")
	errMalformed       = errors.New("the embedded consumer protocol is malformed")
	errCustomAssignor  = errors.New("an unsupported custom assignor is in use. First set a built-in partition.assignment.strategy")
)

// upgrade returns the records that convert a classic group, and the group that they make.
func (s *Groups) upgrade(name string, old *classic.Group) ([]core.Record, *Group, error) {
	v, protocols := old.Snapshot()
	switch {
	case !s.policy("upgrade"):
		return nil, nil, errUpgradeDisabled
	case v.ProtocolType != kmeta.ConsumerProtocolType:
		return nil, nil, errNotConsumers
	case len(v.Members) > s.config.MaxSize:
		return nil, nil, errTooLarge
	}
	recs := []core.Record{classic.Tombstone(name)}
	var members []*member
	var targets, currents []core.Record
	for i := range v.Members {
		m, err := upgradeMember(s.Image(), &v.Members[i], protocols[i], v.Generation)
		if err != nil {
			return nil, nil, err
		}
		members = append(members, m)
		recs = append(recs, m.record(name))
		targets = append(targets, targetRecord(name, m.id, m.assigned))
		currents = append(currents, m.currentRecord(name))
	}
	// With the hash of its topics, the classic assignment stays the target, and a static member upgrades without a rebalance.
	var hash int64
	if topics := subscribedTopics(s.Image(), members); old.Stable() && fullyAssigned(topics, members) {
		hash = core.TopicsHash(topics)
	}
	recs = append(recs, epochRecord(name, v.Generation, hash))
	recs = append(append(recs, targets...), core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: name},
		&kmeta.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: v.Generation}, 0))
	recs = append(recs, currents...)
	c := s.newGroup(name)
	for _, r := range recs {
		key, value, err := r.Decode()
		if err != nil {
			return nil, nil, err
		}
		s.replay(key, value, func(string) *Group { return c })
	}
	return recs, c, nil
}

// upgradeMember converts a member of a classic group. If its assignment cannot be read, others might be given its partitions.
func upgradeMember(image *metadata.Image, m *kmeta.ClassicMember, protocols []kmeta.ClassicProtocol, generation int32) (*member, error) {
	subscription := m.Subscription
	if subscription == nil {
		subscription = protocols[0].Metadata // it joined before a protocol was chosen
	}
	sub, _, err := kmeta.ReadSubscription(subscription)
	if err != nil {
		return nil, errMalformed
	}
	var a kmeta.ConsumerAssignment
	if len(m.Assignment) > 0 {
		a, _, err = kmeta.ReadAssignment(m.Assignment)
	}
	switch {
	case err != nil:
		return nil, errMalformed
	case len(a.UserData) > 0:
		return nil, errCustomAssignor
	}
	return &member{
		id: m.MemberID, instance: core.Text(m.GroupInstanceID), rack: sub.RackID, clientID: m.ClientID, clientHost: m.ClientHost,
		topics: sortedTopics(sub.Topics), rebalanceTimeoutMs: m.RebalanceTimeout,
		classic: &kmeta.ClassicMemberMetadata{SessionTimeoutMs: m.SessionTimeout, SupportedProtocols: protocols},
		epoch:   generation, previous: generation, assigned: named(image, a.AssignedPartitions, generation), revoking: assignment.Set{},
	}, nil
}

// subscribedTopics are the existing topics that members subscribe to by name.
func subscribedTopics(image *metadata.Image, members []*member) map[string]*metadata.Topic {
	topics := map[string]*metadata.Topic{}
	for _, m := range members {
		for _, name := range m.topics {
			if t := image.Topic(name); t != nil {
				topics[name] = t
			}
		}
	}
	return topics
}

// fullyAssigned reports whether the members have exactly the partitions of the topics. They do not between the two rounds of a
// cooperative rebalance, or before their leader notices new partitions.
func fullyAssigned(topics map[string]*metadata.Topic, members []*member) bool {
	var assigned []assignment.Set
	for _, m := range members {
		assigned = append(assigned, m.assigned)
	}
	return assignment.Union(assigned...).Same(assignment.All(slices.Collect(maps.Values(topics))))
}

func sortedTopics(topics []string) []string {
	topics = slices.Sorted(slices.Values(topics))
	return slices.Compact(topics)
}

// named converts partitions that are given by topic name to a Set. It leaves out topics that do not exist.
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

// mayDowngrade reports whether a consumer group with these members is converted to a classic group.
func (c *Group) mayDowngrade(members []*member) bool {
	if len(members) == 0 || len(members) > c.s.classic.MaxSize || !c.s.policy("downgrade") {
		return false
	}
	allClassic := !slices.ContainsFunc(members, func(m *member) bool { return m.classic == nil })
	return allClassic && commonProtocol(members) != ""
}

// unchanged reports whether the draft keeps the group's epoch, and every member has its whole target for that epoch.
func (d *draft) unchanged() bool {
	reconciling := slices.ContainsFunc(d.members(), func(m *member) bool { return m.state != memberStable || m.epoch != d.epoch })
	return d.epoch == d.c.epoch && !reconciling
}

// downgrade converts the group to a classic group of members, which keep their assignments. With rebalance set, they must
// rejoin. The group epoch becomes the generation unchanged, so that members can still commit offsets before they are told to rejoin.
func (c *Group) downgrade(now time.Time, members []*member, rebalance bool, then func(error)) core.Effect {
	s, name := c.s, c.name
	s.DowngradedAt = now
	protocol := commonProtocol(members)
	v := &kmeta.GroupMetadataValue{
		ProtocolType: kmeta.ConsumerProtocolType, Protocol: &protocol, Generation: c.epoch, CurrentStateTimestamp: now.UnixMilli(),
	}
	if !rebalance { // a record without a leader causes a rebalance, also on the next coordinator (classic I5)
		v.Leader = &members[0].id
	}
	supported := map[string][]kmeta.ClassicProtocol{}
	for _, m := range members {
		subscription, _ := m.subscription(protocol)
		a := kmeta.ConsumerAssignment{AssignedPartitions: byName(s.Image(), m.assigned)}
		to := kmeta.ClassicMember{
			MemberID: m.id, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeout: m.rebalanceTimeoutMs, SessionTimeout: m.classic.SessionTimeoutMs,
			Subscription: subscription, Assignment: kmeta.AppendAssignment(nil, &a, kmeta.AssignmentVersion(subscription)),
		}
		if m.instance != "" {
			to.GroupInstanceID = &m.instance
		}
		v.Members = append(v.Members, to)
		supported[m.id] = m.classic.SupportedProtocols
	}
	recs := append(c.Tombstones(nil), core.NewRecord(&kmeta.GroupMetadataKey{Group: name}, v, 3))
	return core.Effect{Records: recs, Then: func(err error) {
		then(err)
		g := core.Find[*classic.Group](s.Directory, name)
		if err != nil || g == nil {
			return
		}
		for id, protocols := range supported {
			g.RestoreProtocols(id, protocols)
		}
		s.Watch(name, now)
		s.Emit(core.Event{Group: name, Kind: core.EventMigrated, Cause: "to the classic protocol"})
		g.Loaded(now)
	}}
}

// subscription returns a classic member's metadata for a protocol, and whether it supports that protocol.
func (m *member) subscription(protocol string) ([]byte, bool) {
	for _, p := range m.classic.SupportedProtocols {
		if p.Name == protocol {
			return p.Metadata, true
		}
	}
	return nil, false
}

// allSupport reports whether all classic members among members support a protocol.
func allSupport(members []*member, protocol string) bool {
	for _, m := range members {
		if m.classic == nil {
			continue
		}
		if _, supported := m.subscription(protocol); !supported {
			return false
		}
	}
	return true
}

// commonProtocol is the first protocol of the first member that all support, or "". The members use the classic protocol.
func commonProtocol(members []*member) string {
	for _, p := range members[0].classic.SupportedProtocols {
		if allSupport(members, p.Name) {
			return p.Name
		}
	}
	return ""
}
