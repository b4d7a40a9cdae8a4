package consumer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Config is the broker's settings for consumer groups.
type Config struct {
	SessionTimeout, HeartbeatInterval, AssignmentInterval core.Bounded
	MaxSize                                               int
	Assignors                                             []string
	MigrationPolicy                                       string
	RegexRefreshInterval                                  time.Duration
}

// Groups serves the consumer groups of a shard.
type Groups struct {
	*core.Env
	config  *Config
	classic *classic.Config

	// DowngradedAt starts the sessions of the classic group whose record is replayed next. The record has only the wall time.
	DowngradedAt time.Time
	lastMember   kmeta.ConsumerGroupMemberMetadataValue // the fields that the next replayed member may share
}

// NewGroups reads the configs at each event, so the caller may change them in between.
func NewGroups(env *core.Env, c *Config, classic *classic.Config) *Groups {
	return &Groups{Env: env, config: c, classic: classic}
}

func (s *Groups) find(name string) *Group { return core.Find[*Group](s.Directory, name) }

func (s *Groups) newGroup(name string) *Group {
	return &Group{
		s: s, name: name, epoch: core.NewGroupEpoch, members: map[string]*member{}, regexes: map[string][]string{},
		target: map[string]assignment.Set{}, static: map[string]string{}, owners: map[kmeta.UUID]map[int32]string{},
		resolvedAt: map[string]time.Time{},
	}
}

// A Group is a group whose partitions the coordinator assigns (KIP-848). Its fields are durable unless marked otherwise. keeps I1
type Group struct {
	s    *Groups
	name string

	epoch        int32 // raised when subscriptions or their topics change
	metadataHash int64
	members      map[string]*member
	regexes      map[string][]string // topics by regular expression, as resolved last

	assignmentEpoch int32 // the group epoch that target was made for
	assignedMs      int64
	target          map[string]assignment.Set // by member id

	// static and owners are indexes of members: the member id of each instance id, and the member that has each partition
	// assigned or pending revocation.
	static map[string]string
	owners map[kmeta.UUID]map[int32]string

	hashedAt    uint64               // not durable: TopicChanges when the subscribed topics were last hashed, or 0
	resolvedAt  map[string]time.Time // not durable: see resolutions
	nameChanges uint64               // not durable: NameChanges when resolvedAt was last cleared
	forced      *forcedRebalance     // not durable: the last call of ForceRebalance, or nil
}

// Member states, as the log has them.
const (
	memberStable     int8 = 0
	memberUnrevoked  int8 = 1 // it has partitions to revoke
	memberUnreleased int8 = 2 // it waits for partitions that other members still own
)

// A member is a member of a consumer group. All fields but its timers are durable, and are replaced rather than changed in place.
type member struct {
	id, instance         string
	rack                 *string
	clientID, clientHost string
	topics               []string
	regex                string
	rebalanceTimeoutMs   int32
	assignor             *string
	classic              *kmeta.ClassicMemberMetadata

	epoch, previous int32
	state           int8
	assigned        assignment.Set
	revoking        assignment.Set

	timers // not durable
}

// isCurrent reports whether the group id still refers to this group, which it does not after a deletion or a conversion.
func (c *Group) isCurrent() bool { return c.s.find(c.name) == c }

// resolutions returns when the regular expressions were resolved, if that was after a topic was last created or deleted.
func (c *Group) resolutions() map[string]time.Time {
	if c.nameChanges != c.s.NameChanges {
		c.nameChanges = c.s.NameChanges
		clear(c.resolvedAt)
	}
	return c.resolvedAt
}

func (c *Group) Listing() (groupType, protocolType, state string) {
	return "consumer", kmeta.ConsumerProtocolType, c.state()
}
func (c *Group) Size() int   { return len(c.members) }
func (c *Group) Empty() bool { return len(c.members) == 0 }

func (c *Group) Roster() core.Roster {
	r := core.Roster{Generation: c.epoch, AssignedMs: c.assignedMs}
	for _, m := range c.members {
		consumer := core.Consumer{
			Client:       core.Client{ID: m.clientID, Host: m.clientHost},
			PollInterval: time.Duration(m.rebalanceTimeoutMs) * time.Millisecond,
		}
		for _, t := range m.assigned.Describe(c.s.Image()).TopicPartitions {
			consumer.Partitions = append(consumer.Partitions, kmeta.ConsumerTopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
		}
		r.Members, r.Topics = append(r.Members, consumer), append(r.Topics, m.topics...)
	}
	for _, topics := range c.regexes {
		r.Topics = append(r.Topics, topics...)
	}
	return r
}

// state returns the group state that ListGroups and ConsumerGroupDescribe show.
func (c *Group) state() string {
	switch {
	case len(c.members) == 0:
		return "Empty"
	case c.epoch > c.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range c.members {
		if m.state != memberStable || m.epoch != c.assignmentEpoch {
			return "Reconciling"
		}
	}
	return "Stable"
}

// Subscribed reports whether any member subscribes to a topic.
func (c *Group) Subscribed(topic string) bool {
	for _, m := range c.members {
		if slices.Contains(m.topics, topic) || (m.regex != "" && slices.Contains(c.regexes[m.regex], topic)) {
			return true
		}
	}
	return false
}

// Tombstones appends the records that delete the group and its members.
func (c *Group) Tombstones(recs []core.Record) []core.Record {
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		recs = append(recs, removal(c.name, id)...)
	}
	for _, id := range slices.Sorted(maps.Keys(c.target)) {
		if c.members[id] == nil {
			recs = append(recs, core.Tombstone(&kmeta.ConsumerGroupTargetAssignmentMemberKey{GroupID: c.name, MemberID: id}))
		}
	}
	for _, regex := range slices.Sorted(maps.Keys(c.regexes)) {
		recs = append(recs, core.Tombstone(&kmeta.ConsumerGroupRegularExpressionKey{GroupID: c.name, RegularExpression: regex}))
	}
	return append(recs,
		core.Tombstone(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: c.name}),
		core.Tombstone(&kmeta.ConsumerGroupPartitionMetadataKey{GroupID: c.name}),
		core.Tombstone(&kmeta.ConsumerGroupMetadataKey{GroupID: c.name}))
}

// ownedSince is the epoch at which the member got a partition.
func (m *member) ownedSince(topic *metadata.Topic, partition int32) (int32, bool) {
	if epoch, ok := m.revoking.Since(topic.ID, partition); ok {
		return epoch, true
	}
	return m.assigned.Since(topic.ID, partition)
}

func (c *Group) MayCommit(_ time.Time, by core.Committer) core.Permission {
	epoch := by.Epoch
	if epoch < 0 && len(c.members) == 0 {
		return core.Permission{}
	}
	m := c.members[by.MemberID]
	stale := kerr.StaleMemberEpoch.Code
	switch {
	case m == nil:
		return core.Permission{Code: kerr.UnknownMemberID.Code}
	case m.classic == nil && by.Version < 9:
		return core.Permission{Code: kerr.UnsupportedVersion.Code}
	case m.classic != nil, by.OldCodes:
		stale = kerr.IllegalGeneration.Code
	}
	switch {
	case epoch == m.epoch:
		return core.Permission{}
	case epoch > m.epoch || epoch < 0:
		return core.Permission{Code: stale}
	}
	return core.Permission{Code: stale, Owns: func(t *metadata.Topic, partition int32) bool {
		since, owned := m.ownedSince(t, partition)
		return owned && epoch >= since
	}}
}

func (c *Group) MayFetch(id string, epoch int32) int16 {
	if epoch < 0 && id == "" {
		return 0
	}
	switch m := c.members[id]; {
	case m == nil:
		return kerr.UnknownMemberID.Code
	case epoch != m.epoch && m.classic != nil:
		return kerr.IllegalGeneration.Code
	case epoch != m.epoch:
		return kerr.StaleMemberEpoch.Code
	}
	return 0
}

// Describe answers ConsumerGroupDescribe v0-1 for one group. v1 has the protocol of each member. The caller fills in
// AuthorizedOperations.
func (s *Groups) Describe(name string) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.ConsumerGroupDescribeResponseGroup{
		Group: name, Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{}, AuthorizedOperations: -1 << 31,
	}
	if name == "" {
		d.ErrorCode = kerr.InvalidGroupID.Code
		return d
	}
	c := s.find(name)
	if c == nil {
		d.ErrorCode, d.ErrorMessage = kerr.GroupIDNotFound.Code, new(fmt.Sprintf("Group %s not found.", name))
		if _, used := s.Find(name); used {
			d.ErrorMessage = new(fmt.Sprintf("Group %s is not a consumer group.", name))
		}
		return d
	}
	image := s.Image()
	d.State = c.state()
	d.Epoch = c.epoch
	d.AssignmentEpoch = c.assignmentEpoch
	d.AssignorName = c.assignor(nil)
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		m := c.members[id]
		out := kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: m.id, RackID: m.rack, MemberEpoch: m.epoch, ClientID: m.clientID, ClientHost: m.clientHost,
			SubscribedTopics: append([]string{}, m.topics...), SubscribedTopicRegex: new(m.regex), MemberType: 1,
			Assignment:       assignment.Union(m.assigned, m.revoking).Describe(image), // it owns a partition until it has revoked it
			TargetAssignment: c.target[id].Describe(image),
		}
		if m.instance != "" {
			out.InstanceID = new(m.instance)
		}
		if m.classic != nil {
			out.MemberType = 0
		}
		d.Members = append(d.Members, out)
	}
	return d
}
