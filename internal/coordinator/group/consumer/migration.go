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

// A conversion turns a classic group into a consumer group.
type conversion struct {
	recs  []core.Record
	group *Group // what recs make
	// rebalance says why the classic assignment cannot stay the target. If it is empty, a static member upgrades without a rebalance.
	rebalance string
}

// upgrade converts a classic group.
func (s *Groups) upgrade(name string, old *classic.Group) (conversion, error) {
	v, protocols := old.Snapshot()
	switch {
	case !s.policy("upgrade"):
		return conversion{}, errUpgradeDisabled
	case v.ProtocolType != kmeta.ConsumerProtocolType:
		return conversion{}, errNotConsumers
	case len(v.Members) > s.config.MaxSize:
		return conversion{}, errTooLarge
	}
	image := s.Image()
	var members []*member
	for i := range v.Members {
		m, err := upgradeMember(image, &v.Members[i], selectedFirst(protocols[i], core.Text(v.Protocol)), v.Generation)
		if err != nil {
			return conversion{}, err
		}
		members = append(members, m)
	}
	contested := settleOwners(members)
	topics := subscribedTopics(image, members)
	to := conversion{recs: []core.Record{classic.Tombstone(name)}, group: s.newGroup(name)}
	if !old.Stable() || contested || !fullyAssigned(topics, members) {
		to.rebalance = "the classic group had no valid assignment"
	}

	var targets, currents []core.Record
	for _, m := range members {
		to.recs = append(to.recs, m.record(name))
		targets = append(targets, targetRecord(name, m.id, m.assigned))
		currents = append(currents, m.currentRecord(name))
	}
	to.recs = append(to.recs, epochRecord(name, v.Generation, core.TopicsHash(topics)))
	to.recs = append(append(to.recs, targets...), core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: name},
		&kmeta.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: v.Generation}, 0))
	to.recs = append(to.recs, currents...)
	for _, r := range to.recs {
		key, value, err := r.Decode()
		if err != nil {
			return conversion{}, err
		}
		s.replay(key, value, func(string) *Group { return to.group })
	}
	return to, nil
}

// selectedFirst moves the group's protocol to the front. The member's next SyncGroup names that protocol, and a consumer group
// expects the member's first one.
func selectedFirst(protocols []kmeta.ClassicProtocol, selected string) []kmeta.ClassicProtocol {
	i := slices.IndexFunc(protocols, func(p kmeta.ClassicProtocol) bool { return p.Name == selected })
	if i < 0 {
		return protocols
	}
	return slices.Concat(protocols[i:i+1], protocols[:i], protocols[i+1:])
}

// upgradeMember converts a member of a classic group. If its assignment cannot be read, others might be given its partitions.
// All partitions that it reported in its last JoinGroup count as pending revocation, until settleOwners has seen the other members.
func upgradeMember(image *metadata.Image, m *kmeta.ClassicMember, protocols []kmeta.ClassicProtocol, generation int32) (*member, error) {
	sub, _, err := kmeta.ReadSubscription(protocols[0].Metadata)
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
		epoch:   generation, previous: generation,
		assigned: named(image, a.AssignedPartitions, generation), revoking: named(image, sub.OwnedPartitions, generation),
	}, nil
}

// settleOwners leaves each partition with the first member that has it assigned, or else with the first that reported it.
// The latter happens between two rounds of a cooperative rebalance: the partition is in no assignment, and is still consumed.
// contested means that the classic leader had assigned a partition twice. keeps I3
func settleOwners(members []*member) (contested bool) {
	taken := map[kmeta.TopicIDPartition]bool{}
	take := func(topic kmeta.UUID, partition int32) bool {
		id := kmeta.TopicIDPartition{TopicID: topic, Partition: partition}
		free := !taken[id]
		taken[id] = true
		return free
	}
	for _, m := range members {
		kept := m.assigned.Where(take)
		contested = contested || !kept.Same(m.assigned)
		m.assigned = kept
	}
	for _, m := range members {
		m.revoking = m.revoking.Where(take)
		if len(m.revoking) > 0 {
			m.state = memberUnrevoked
		}
	}
	return contested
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

// named converts partitions that are given by topic name to a Set. It leaves out topics and partitions that do not exist.
func named(image *metadata.Image, in []kmeta.ConsumerTopicPartitions, epoch int32) assignment.Set {
	var g assignment.Builder
	for _, tp := range in {
		if t := image.Topic(tp.Topic); t != nil {
			for _, partition := range tp.Partitions {
				if partition >= 0 && int(partition) < len(t.Partitions) {
					g.Add(t.ID, partition, epoch)
				}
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
