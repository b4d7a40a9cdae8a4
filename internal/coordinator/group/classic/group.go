package classic

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// A state is where a classic group is in a rebalance:
//
//	Empty ──join──> PreparingRebalance ──all joined, or time is up──> CompletingRebalance ──leader's sync──> Stable
//	  ^                  ^     │                                            │                                  │
//	  └──nobody joined───┼─────┘      <──join, leave, timeout, no sync──────┴────────────────────<─────────────┘
type state int8

const (
	stateEmpty state = iota
	statePreparing
	stateCompleting
	stateStable
	stateDead
)

func (s state) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}[s]
}

// newMemberJoinTimeout bounds how long a new member waits for its first generation, because its connection may have closed.
const newMemberJoinTimeout = 5 * time.Minute

// Config is the broker's settings for classic groups.
type Config struct {
	MinSessionTimeout, MaxSessionTimeout time.Duration
	InitialRebalanceDelay                time.Duration
	MaxSize                              int
}

// Groups holds the environment and the settings that the classic groups of a shard share.
type Groups struct {
	*core.Env
	config *Config
}

// NewGroups reads c at each event, so the caller may change it in between.
func NewGroups(env *core.Env, c *Config) *Groups { return &Groups{env, c} }

// A Group is a group whose leader assigns the partitions. Only its Snapshot is durable. keeps I1
type Group struct {
	s    *Groups
	name string

	state        state
	generation   int32
	protocolType string // kept by an empty group
	protocol     string // empty: none
	leader       string // a member's id; empty: none
	stateMs      int64  // when the group entered its state; -1 if an old record lacks the time
	unassigned   bool   // no leader has assigned this generation, or withhold has emptied it, so partitions may lack an owner (I5)

	members []*member // in the order in which they joined
	byID    map[string]*member
	static  map[string]*member // by instance id

	pendingJoins map[string]*core.Timer // ids that were handed out and have not joined yet
	waitingJoins int                    // members whose join is held

	// topics are the topics that the members subscribe to, if they are consumers. Nil means unknown, so any topic may be in use.
	topics map[string]struct{}

	rebalance core.Timer // ends PreparingRebalance, or one step of the initial delay
	syncs     core.Timer // ends the wait for SyncGroups

	// initial is set during the first rebalance of an empty group, which waits at most initialLeft for more members.
	// newcomer is set if a member has joined in the current step of that delay.
	initial     bool
	initialLeft time.Duration
	newcomer    bool

	revokeAll bool // ForceRebalance was called, and members may still own partitions from before
}

// A member is a member of a classic group. It owns its byte slices: they are not views of a request.
type member struct {
	id, instance         string // instance is empty for a dynamic one
	clientID, clientHost string
	sessionTimeout       time.Duration
	rebalanceTimeout     time.Duration
	protocols            []kmeta.ClassicProtocol // by preference
	assignment           []byte

	join        func(*kmsg.JoinGroupResponse) // the reply to the held JoinGroup, or nil
	joinVersion int16                         // the version of that JoinGroup
	sync        func(*kmsg.SyncGroupResponse)
	synced      bool // has received this generation's assignment
	isNew       bool // has had no generation yet
	session     core.Timer
}

// Load returns the group of a record, with sessions that begin now.
func (s *Groups) Load(now time.Time, name string, v *kmeta.GroupMetadataValue) *Group {
	c := &Group{s: s, name: name, byID: map[string]*member{}, static: map[string]*member{}, pendingJoins: map[string]*core.Timer{}}
	c.rebalance.Fire, c.syncs.Fire = c.rebalanceTimeUp, c.syncTimeUp
	c.generation = v.Generation
	c.protocolType = v.ProtocolType
	c.protocol = core.Text(v.Protocol)
	c.leader = core.Text(v.Leader)
	c.stateMs = v.CurrentStateTimestamp
	for i := range v.Members {
		from := &v.Members[i]
		m := &member{
			id: from.MemberID, instance: core.Text(from.GroupInstanceID), clientID: from.ClientID, clientHost: from.ClientHost,
			sessionTimeout:   time.Duration(from.SessionTimeout) * time.Millisecond,
			rebalanceTimeout: time.Duration(from.RebalanceTimeout) * time.Millisecond,
			protocols:        []kmeta.ClassicProtocol{{Name: c.protocol, Metadata: from.Subscription}},
			assignment:       from.Assignment, synced: true,
		}
		if m.rebalanceTimeout <= 0 { // a record of version 0 has none
			m.rebalanceTimeout = m.sessionTimeout
		}
		c.insert(m)
		c.s.Arm(&m.session, now.Add(m.sessionTimeout))
	}
	if len(c.members) > 0 {
		c.state, c.unassigned = stateStable, v.Leader == nil
	}
	c.findTopics()
	return c
}

// record encodes the group for the log. assignments, if not nil, replaces the members' current assignments.
func (c *Group) record(assignments map[string][]byte) core.Record {
	return core.NewRecord(&kmeta.GroupMetadataKey{Group: c.name}, c.value(assignments), 3)
}

// Snapshot returns the group as a record would hold it, and the protocols that each member supports. Neither may be changed.
func (c *Group) Snapshot() (v *kmeta.GroupMetadataValue, protocols [][]kmeta.ClassicProtocol) {
	for _, m := range c.members {
		protocols = append(protocols, m.protocols)
	}
	return c.value(nil), protocols
}

func (c *Group) value(assignments map[string][]byte) *kmeta.GroupMetadataValue {
	v := &kmeta.GroupMetadataValue{ProtocolType: c.protocolType, Generation: c.generation, CurrentStateTimestamp: c.stateMs}
	if c.protocol != "" {
		v.Protocol = &c.protocol
	}
	if c.leader != "" && !c.unassigned {
		v.Leader = &c.leader
	}
	for _, m := range c.members {
		to := kmeta.ClassicMember{
			MemberID: m.id, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeout: int32(m.rebalanceTimeout.Milliseconds()), SessionTimeout: int32(m.sessionTimeout.Milliseconds()),
			Subscription: m.metadata(c.protocol), Assignment: m.assignment,
		}
		if m.instance != "" {
			to.GroupInstanceID = &m.instance
		}
		if assignments != nil {
			to.Assignment = assignments[m.id]
		}
		v.Members = append(v.Members, to)
	}
	return v
}

// EmptyRecord returns the first record of a group, which only states that the group exists.
func EmptyRecord(name string, now time.Time) core.Record {
	return core.NewRecord(&kmeta.GroupMetadataKey{Group: name}, &kmeta.GroupMetadataValue{CurrentStateTimestamp: now.UnixMilli()}, 3)
}

func (m *member) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

func (m *member) instancePtr() *string {
	if m.instance == "" {
		return nil
	}
	return &m.instance
}

// insert makes m a member.
func (c *Group) insert(m *member) {
	m.session.Fire = func(now time.Time) core.Effect { return c.sessionTimeUp(now, m) }
	c.members = append(c.members, m)
	c.byID[m.id] = m
	if m.instance != "" {
		c.static[m.instance] = m
	}
	if c.leader == "" {
		c.leader = m.id
	}
}

// remove removes a member, and answers its held JoinGroup and SyncGroup with code.
func (c *Group) remove(m *member, code int16) {
	c.answerJoin(m, &kmsg.JoinGroupResponse{ErrorCode: code})
	c.answerSync(m, code)
	c.s.Stop(&m.session)
	c.members = slices.DeleteFunc(c.members, func(o *member) bool { return o == m })
	delete(c.byID, m.id)
	if m.instance != "" && c.static[m.instance] == m {
		delete(c.static, m.instance)
	}
	if c.leader == m.id {
		c.leader = ""
		if len(c.members) > 0 {
			c.leader = c.members[0].id
		}
	}
}

func (c *Group) setState(now time.Time, to state) {
	c.state, c.stateMs = to, now.UnixMilli()
}

// holdJoin keeps the reply until the rebalance has moved on.
func (c *Group) holdJoin(m *member, version int16, reply func(*kmsg.JoinGroupResponse)) {
	if m.join == nil {
		c.waitingJoins++
	} else {
		// The client sent a second JoinGroup. It no longer waits for the first, but every request must be answered. keeps I2
		c.answerJoin(m, &kmsg.JoinGroupResponse{ErrorCode: kerr.RebalanceInProgress.Code})
		c.waitingJoins++
	}
	m.join, m.joinVersion = reply, version
}

// answerJoin sends a held join's answer, if one is held.
func (c *Group) answerJoin(m *member, resp *kmsg.JoinGroupResponse) {
	if m.join == nil {
		return
	}
	c.waitingJoins--
	reply := m.join
	m.join = nil
	if resp.MemberID == "" {
		resp.MemberID = m.id
	}
	if resp.ErrorCode != 0 {
		resp.Generation = -1
	}
	reply(ForVersion(resp, m.joinVersion))
}

// ForVersion sets the version of a JoinGroup response. Before v7 the protocol name must not be null.
func ForVersion(resp *kmsg.JoinGroupResponse, version int16) *kmsg.JoinGroupResponse {
	resp.Version = version
	if resp.Protocol == nil && version < 7 {
		resp.Protocol = new(string)
	}
	return resp
}

func (c *Group) answerSync(m *member, code int16) {
	if m.sync == nil {
		return
	}
	reply := m.sync
	m.sync = nil
	reply(c.syncAnswer(m, code))
}

func (c *Group) syncAnswer(m *member, code int16) *kmsg.SyncGroupResponse {
	if code != 0 {
		return &kmsg.SyncGroupResponse{ErrorCode: code, MemberAssignment: []byte{}}
	}
	m.synced = true
	resp := &kmsg.SyncGroupResponse{ProtocolType: new(c.protocolType), Protocol: new(c.protocol), MemberAssignment: m.assignment}
	if resp.MemberAssignment == nil {
		resp.MemberAssignment = []byte{} // the leader left this member out, and the field is not nullable
	}
	return resp
}

// AnswerAll answers every held JoinGroup and SyncGroup with an error code.
func (c *Group) AnswerAll(code int16) {
	for _, m := range c.members {
		c.answerJoin(m, &kmsg.JoinGroupResponse{ErrorCode: code})
		c.answerSync(m, code)
	}
}

// Close ends a group that was deleted or converted to another protocol. Members that wait are told to rejoin.
func (c *Group) Close() {
	c.AnswerAll(kerr.RebalanceInProgress.Code)
	for _, m := range c.members {
		c.s.Stop(&m.session)
	}
	for _, t := range c.pendingJoins {
		c.s.Stop(t)
	}
	c.s.Stop(&c.rebalance)
	c.s.Stop(&c.syncs)
	c.state = stateDead
}

// rebalanceTimeout returns the longest rebalance timeout among the members.
func (c *Group) rebalanceTimeout() (longest time.Duration) {
	for _, m := range c.members {
		longest = max(longest, m.rebalanceTimeout)
	}
	return longest
}

// candidates returns the protocols that all members support.
func (c *Group) candidates() map[string]int {
	counts := map[string]int{}
	for _, m := range c.members {
		for _, p := range m.protocols {
			counts[p.Name]++
		}
	}
	for name, n := range counts {
		if n < len(c.members) {
			delete(counts, name)
		}
	}
	return counts
}

// supports reports whether a member with these protocols is compatible with the group.
func (c *Group) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if c.state == stateEmpty || len(c.members) == 0 {
		return protocolType != "" && len(protocols) > 0
	}
	if protocolType != c.protocolType {
		return false
	}
	common := c.candidates()
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { _, ok := common[p.Name]; return ok })
}

// selectProtocol lets each member vote for the first of its protocols that all support.
func (c *Group) selectProtocol() string {
	common := c.candidates()
	votes := map[string]int{}
	for _, m := range c.members {
		for _, p := range m.protocols {
			if _, ok := common[p.Name]; ok {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for name, n := range votes {
		if best == "" || cmp.Or(cmp.Compare(votes[best], n), strings.Compare(name, best)) < 0 {
			best = name
		}
	}
	return best
}

// check returns the member that sent a request. If the request has an instance id, that member must hold it.
func (c *Group) check(id string, instance *string) (*member, int16) {
	if instance != nil {
		switch m := c.static[*instance]; {
		case m == nil:
			return nil, kerr.UnknownMemberID.Code
		case m.id != id:
			return nil, kerr.FencedInstanceID.Code
		default:
			return m, 0
		}
	}
	if m := c.byID[id]; m != nil {
		return m, 0
	}
	return nil, kerr.UnknownMemberID.Code
}

func (c *Group) heartbeat(now time.Time, m *member) {
	c.s.Arm(&m.session, now.Add(m.sessionTimeout))
}

// Tombstone is the record that deletes a classic group.
func Tombstone(name string) core.Record { return core.Tombstone(&kmeta.GroupMetadataKey{Group: name}) }

func (c *Group) Tombstones(recs []core.Record) []core.Record { return append(recs, Tombstone(c.name)) }

func (c *Group) Listing() (groupType, protocolType, state string) {
	return "classic", c.protocolType, c.state.String()
}
func (c *Group) Size() int   { return len(c.members) + len(c.pendingJoins) }
func (c *Group) Empty() bool { return c.state == stateEmpty && len(c.pendingJoins) == 0 }

// Active reports whether the state is other than Empty. Member ids that were only handed out do not count.
func (c *Group) Active() bool { return c.state != stateEmpty }

// Stable reports whether every member has the assignment of the current generation.
func (c *Group) Stable() bool { return c.state == stateStable }

// Loaded starts a rebalance if the generation of the record cannot go on. Load has started the timers. keeps I5
func (c *Group) Loaded(now time.Time) {
	switch {
	case c.unassigned:
		c.rebalanceIfStable(now, "the group was downgraded to the classic protocol")
	case len(c.members) > c.s.config.MaxSize:
		c.rebalanceIfStable(now, "the group is larger than group.max.size")
	}
}

// RestoreProtocols gives a member all the protocols that it supports. The group's record has only the selected one.
func (c *Group) RestoreProtocols(id string, protocols []kmeta.ClassicProtocol) {
	if m := c.byID[id]; m != nil {
		m.protocols = protocols
	}
}

// Dump does nothing: a classic group changes without replay.
func (c *Group) Dump(io.Writer) {}

// Describe fills in the group for DescribeGroups. Only a stable group shows its protocol, subscriptions and assignments.
func (c *Group) Describe(d *kmsg.DescribeGroupsResponseGroup) {
	d.State, d.ProtocolType = c.state.String(), c.protocolType
	stable := c.state == stateStable
	if stable {
		d.Protocol = c.protocol
	}
	for _, m := range c.members {
		out := kmsg.DescribeGroupsResponseGroupMember{
			MemberID: m.id, InstanceID: m.instancePtr(), ClientID: m.clientID, ClientHost: m.clientHost,
			ProtocolMetadata: []byte{}, MemberAssignment: []byte{},
		}
		if stable {
			out.ProtocolMetadata = append(out.ProtocolMetadata, m.metadata(c.protocol)...)
			out.MemberAssignment = append(out.MemberAssignment, m.assignment...)
		}
		d.Members = append(d.Members, out)
	}
}
