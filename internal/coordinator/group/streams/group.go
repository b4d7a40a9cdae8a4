package streams

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/streams/topology"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Config is the broker's settings for streams groups.
type Config struct {
	SessionTimeout, HeartbeatInterval, AssignmentInterval core.Bounded
	TaskOffsetInterval                                    core.Bounded
	InitialDelay                                          time.Duration
	RecoveryLag                                           int64
	RackTags                                              string // separated by commas
	MaxSize, Standbys, StandbysMax                        int
}

// Groups serves the streams groups of a shard.
type Groups struct {
	*core.Env
	config *Config
}

// NewGroups reads c at each event, so the caller may change it in between.
func NewGroups(env *core.Env, c *Config) *Groups { return &Groups{env, c} }

func (s *Groups) live(name string) *Group { return core.Find[*Group](s.Directory, name) }

// A Group is a Kafka Streams application whose tasks the coordinator assigns (KIP-1071).
type Group struct {
	s    *Groups
	name string

	// Only replay changes these. keeps I1
	kmeta.StreamsGroupMetadataValue
	topology        *topology.Topology
	members         map[string]*member
	assignmentEpoch int32
	assignedMs      int64
	target          map[string]topology.Tasks

	layout        *topology.Layout // nil after topics or the topology changed
	layoutHash    int64
	laidOutAt     uint64    // TopicChanges when layout was made
	delayedUntil  time.Time // the end of the initial rebalance delay
	shutdownBy    string    // the member that asked the application to stop
	endpointEpoch int32     // changes with the tasks of members that have a user endpoint
}

// Member states, as the log has them.
const (
	tasksStable     int8 = 1
	tasksUnrevoked  int8 = 2
	tasksUnreleased int8 = 3
)

type member struct {
	kmeta.StreamsGroupMemberMetadataValue
	epoch, previous     int32
	state               int8
	assigned, revoking  topology.Tasks
	session, revocation *core.Timer
	offsets, endOffsets []kmsg.TaskOffset // as last reported; they are not stored
}

func (s *Groups) newGroup(name string) *Group {
	g := &Group{
		s: s, name: strings.Clone(name), assignmentEpoch: core.NewGroupEpoch, members: map[string]*member{},
		target: map[string]topology.Tasks{},
	}
	g.Epoch = core.NewGroupEpoch
	g.StoredDescriptionTopologyEpoch = -1
	g.FailedDescriptionTopologyEpoch = -1
	return g
}

// Replay applies a record of a streams group. It returns false for any other record.
func (s *Groups) Replay(key kmeta.Key, value kmeta.Value) bool {
	group := func(name string) *Group {
		g := s.live(name)
		if g == nil {
			g = s.newGroup(name)
			if value != nil {
				s.Set(name, g)
			}
		}
		return g
	}
	switch k := key.(type) {
	case *kmeta.StreamsGroupMetadataKey:
		if v, ok := value.(*kmeta.StreamsGroupMetadataValue); ok {
			group(k.GroupID).StreamsGroupMetadataValue = *v
		} else if s.live(k.GroupID) != nil {
			s.Set(k.GroupID, nil)
		}
	case *kmeta.StreamsGroupTopologyKey:
		g := group(k.GroupID)
		g.topology, _ = value.(*topology.Topology)
		g.layout = nil
	case *kmeta.StreamsGroupMemberMetadataKey:
		v, _ := value.(*kmeta.StreamsGroupMemberMetadataValue)
		group(k.GroupID).replayMember(k.MemberID, v)
	case *kmeta.StreamsGroupCurrentMemberAssignmentKey:
		// Its tombstone is followed by the member's.
		if v, ok := value.(*kmeta.StreamsGroupCurrentMemberAssignmentValue); ok {
			g := group(k.GroupID)
			m := g.memberOf(k.MemberID)
			m.epoch = v.MemberEpoch
			m.previous = v.PreviousMemberEpoch
			m.state = v.State
			m.assigned = topology.Owned(v.ActiveTasks, v.StandbyTasks, v.MemberEpoch)
			m.revoking = topology.Owned(v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation, v.MemberEpoch)
			g.changed(m)
		}
	case *kmeta.StreamsGroupTargetAssignmentMetadataKey:
		g := group(k.GroupID)
		g.assignmentEpoch, g.assignedMs = core.NewGroupEpoch, 0
		if v, ok := value.(*kmeta.StreamsGroupTargetAssignmentMetadataValue); ok {
			g.assignmentEpoch, g.assignedMs = v.AssignmentEpoch, v.AssignmentTimestamp
		} else {
			clear(g.target)
		}
	case *kmeta.StreamsGroupTargetAssignmentMemberKey:
		g := group(k.GroupID)
		delete(g.target, k.MemberID)
		if v, ok := value.(*kmeta.StreamsGroupTargetAssignmentMemberValue); ok {
			g.target[k.MemberID] = topology.Stored(v.ActiveTasks, v.StandbyTasks)
		}
	default:
		return false
	}
	return true
}

func (g *Group) replayMember(id string, v *kmeta.StreamsGroupMemberMetadataValue) {
	m := g.memberOf(id)
	if v != nil {
		m.StreamsGroupMemberMetadataValue = *v
	} else {
		g.s.Stop(m.session, m.revocation)
		delete(g.members, id)
		delete(g.target, id)
	}
	g.changed(m)
	if len(g.members) == 0 {
		g.shutdownBy = ""
	}
}

func (g *Group) memberOf(id string) *member {
	if g.members[id] == nil {
		g.members[id] = &member{state: tasksStable}
	}
	return g.members[id]
}

func (g *Group) changed(m *member) {
	if m.UserEndpoint != nil {
		g.endpointEpoch++
	}
}

func (g *Group) Listing() (groupType, protocolType, state string) {
	return "streams", "streams", g.state()
}
func (g *Group) Size() int   { return len(g.members) }
func (g *Group) Empty() bool { return len(g.members) == 0 }

func (g *Group) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.topology == nil || g.topology.Epoch != g.ValidatedTopologyEpoch:
		return "NotReady"
	case g.Epoch > g.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range g.members {
		if m.state != tasksStable || m.epoch != g.assignmentEpoch {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (g *Group) Loaded(now time.Time) {
	if g.endpointEpoch != 0 { // it must not repeat one that members know from an earlier coordinator
		g.endpointEpoch = int32(now.UnixMilli() % (1 << 30))
	}
	for id := range g.members {
		g.armTimers(now, id)
	}
}

// layOut applies the topology to the current topics. It returns why the topology is invalid, or "".
func (g *Group) layOut() (invalid string) {
	if g.layout != nil && g.laidOutAt == g.s.TopicChanges {
		return ""
	}
	g.laidOutAt = g.s.TopicChanges
	image := g.s.Image()
	topics := map[string]*metadata.Topic{}
	counts := map[string]int32{}
	for _, name := range topology.Topics(g.topology) {
		if t := image.Topic(name); t != nil {
			topics[t.Name], counts[t.Name] = t, int32(len(t.Partitions))
		}
	}
	g.layoutHash = core.TopicsHash(topics)
	g.layout, invalid = topology.NewLayout(g.topology, counts)
	return invalid
}

func (g *Group) Tombstones(recs []core.Record) []core.Record {
	return append(recs,
		core.Tombstone(&kmeta.StreamsGroupTargetAssignmentMetadataKey{GroupID: g.name}),
		core.Tombstone(&kmeta.StreamsGroupMetadataKey{GroupID: g.name}),
		core.Tombstone(&kmeta.StreamsGroupTopologyKey{GroupID: g.name}))
}

func (g *Group) Subscribed(topic string) bool {
	_, consumed := topology.Consumer(g.topology, topic)
	return consumed && len(g.members) > 0
}

// ownedSince returns the epoch since which m has the active task that consumes a partition.
func (g *Group) ownedSince(m *member, topic string, partition int32) (epoch int32, owned bool) {
	id, consumed := topology.Consumer(g.topology, topic)
	t := topology.Task{Subtopology: id, Partition: partition}
	if epoch, owned = m.assigned[t]; !owned {
		epoch, owned = m.revoking[t]
	}
	return epoch, owned && consumed
}

// Roster gives a member the partitions of its active tasks. Some may not exist, since a task's topics can differ in size.
func (g *Group) Roster() core.Roster {
	r := core.Roster{Generation: g.Epoch, AssignedMs: g.assignedMs, Streams: true}
	if g.topology == nil {
		return r
	}
	inputs := map[string][]string{}
	for _, s := range g.topology.Subtopologies {
		inputs[s.SubtopologyID] = topology.Inputs(s)
		r.Topics = append(r.Topics, inputs[s.SubtopologyID]...)
	}
	for _, m := range g.members {
		consumer := core.Consumer{
			Client:       core.Client{ID: m.ClientID, Host: m.ClientHost},
			PollInterval: time.Duration(m.RebalanceTimeoutMs) * time.Millisecond,
		}
		for _, tasks := range []topology.Tasks{m.assigned, m.revoking} {
			for _, active := range tasks.Describe().ActiveTasks {
				for _, topic := range inputs[active.SubtopologyID] {
					owned := kmeta.ConsumerTopicPartitions{Topic: topic, Partitions: active.Partitions}
					consumer.Partitions = append(consumer.Partitions, owned)
				}
			}
		}
		r.Members = append(r.Members, consumer)
	}
	return r
}

func (g *Group) MayCommit(_ time.Time, by core.Committer) core.Permission {
	stale := kerr.StaleMemberEpoch.Code
	if by.OldCodes {
		stale = kerr.IllegalGeneration.Code
	}
	switch m, epoch := g.members[by.MemberID], by.Epoch; {
	case epoch < 0 && len(g.members) == 0:
	case m == nil:
		return core.Permission{Code: kerr.UnknownMemberID.Code}
	case by.Version < 9:
		return core.Permission{Code: kerr.UnsupportedVersion.Code}
	case epoch > m.epoch:
		return core.Permission{Code: stale}
	case epoch < m.epoch:
		return core.Permission{Code: stale, Owns: func(t *metadata.Topic, partition int32) bool {
			since, owned := g.ownedSince(m, t.Name, partition)
			return owned && epoch >= since
		}}
	}
	return core.Permission{}
}

func (g *Group) MayFetch(id string, epoch int32) int16 {
	switch m := g.members[id]; {
	case epoch < 0 && id == "":
	case m == nil:
		return kerr.UnknownMemberID.Code
	case epoch != m.epoch:
		return kerr.StaleMemberEpoch.Code
	}
	return 0
}

func (s *Groups) find(name string) (*Group, core.Refusal) {
	found, used := s.Find(name)
	switch g, _ := found.(*Group); {
	case name == "":
		return nil, core.Refusal{Code: kerr.InvalidGroupID.Code}
	case !used:
		return nil, core.Refuse(kerr.GroupIDNotFound.Code, "Group %s not found.", name)
	case g == nil:
		return nil, core.Refuse(kerr.GroupIDNotFound.Code, "Group %s is not a streams group.", name)
	default:
		return g, core.Refusal{}
	}
}

// Describe describes a streams group. AuthorizedOperations are the caller's to fill in.
func (s *Groups) Describe(name string) kmsg.StreamsGroupDescribeResponseGroup {
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	g, refused := s.find(name)
	d.Group = name
	d.ErrorCode = refused.Code
	d.ErrorMessage = refused.Message
	if g == nil {
		return d
	}
	d.State = g.state()
	d.Epoch = g.Epoch
	d.AssignmentEpoch = g.assignmentEpoch
	d.AssignorName = new("sticky")
	if g.topology != nil {
		g.layOut() // an invalid one is shown as it was sent
		d.Topology = topology.Describe(g.topology, g.layout)
	}
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		held := topology.Tasks{} // it runs a task until it has revoked it
		maps.Copy(held, m.assigned)
		maps.Copy(held, m.revoking)
		out := kmsg.StreamsGroupDescribeResponseGroupMember{
			MemberID: id, MemberEpoch: m.epoch, InstanceID: m.InstanceID, RackID: m.RackID, ClientID: m.ClientID, ClientHost: m.ClientHost,
			TopologyEpoch: m.TopologyEpoch, ProcessID: m.ProcessID, Assignment: held.Describe(),
			TargetAssignment: g.target[id].Describe(),
			TaskOffsets:      m.offsets, TaskEndOffsets: m.endOffsets,
		}
		if e := m.UserEndpoint; e != nil {
			out.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
		}
		for _, tag := range m.ClientTags {
			out.ClientTags = append(out.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.Key, Value: tag.Value})
		}
		d.Members = append(d.Members, out)
	}
	return d
}
