package streams

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/streams/topology"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A draft is a copy of a group as it will be after recs. It replaces the maps that it changes.
type draft struct {
	Group
	id     string
	member member
	owned  topology.Tasks // what the member reports; nil: nothing
	cause  string         // why the group epoch rises
	status []topology.Status
	recs   []core.Record
	events []core.Event
}

func (d *draft) add(k kmeta.Key, v kmeta.Value) { d.recs = append(d.recs, core.NewRecord(k, v, 0)) }

// checkTopology stores the first member's topology, compares a later member's with it, and checks the reported tasks.
func (d *draft) checkTopology(req *kmsg.StreamsGroupHeartbeatRequest) core.Refusal {
	if req.Topology != nil {
		switch t := topology.TopologyOf(req.Topology); {
		case t.Epoch < 0:
			return core.Refuse(kerr.StreamsInvalidTopology.Code, "The topology epoch is %d, but must not be negative.", t.Epoch)
		case d.topology == nil:
			d.topology = t
			d.add(&kmeta.StreamsGroupTopologyKey{GroupID: d.name}, t)
		case t.Epoch > d.topology.Epoch:
			return core.Refuse(kerr.InvalidRequest.Code, "Topology updates are not supported yet.")
		case t.Epoch == d.topology.Epoch && !topology.Equal(t, d.topology):
			return core.Refuse(kerr.StreamsInvalidTopologyEpoch.Code,
				"The group has another topology with epoch %d. All its members must run the same topology.", t.Epoch)
		}
	}
	if d.topology == nil {
		return core.Refuse(kerr.FencedMemberEpoch.Code, "The group has no topology. The member must rejoin.")
	}
	if invalid := d.layOut(); invalid != "" {
		return core.Refusal{Code: kerr.StreamsInvalidTopology.Code, Message: &invalid}
	}
	for t := range d.owned {
		switch count, known := d.layout.Tasks[t.Subtopology]; {
		case !d.layout.Ready():
		case !known:
			return core.Refuse(kerr.InvalidRequest.Code, "Subtopology %s does not exist in the topology.", t.Subtopology)
		case t.Partition < 0 || t.Partition >= count:
			return core.Refuse(kerr.InvalidRequest.Code,
				"Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d", t.Partition, t.Subtopology, count)
		}
	}
	return core.Refusal{}
}

// update applies a request to the member's metadata. Null means unchanged.
func (d *draft) update(now time.Time, client core.Client, req *kmsg.StreamsGroupHeartbeatRequest) {
	m := &d.member.StreamsGroupMemberMetadataValue
	before, assignedBy := kmeta.AppendVersioned(nil, m, 0), assignorInput(m)
	m.InstanceID = cmp.Or(req.InstanceID, m.InstanceID)
	m.ClientID = client.ID
	m.ClientHost = client.Host
	if req.RackID != nil || req.MemberEpoch == 0 {
		m.RackID = req.RackID
	}
	m.ProcessID = *cmp.Or(req.ProcessID, &m.ProcessID)
	if req.RebalanceTimeoutMillis != -1 {
		m.RebalanceTimeoutMs = req.RebalanceTimeoutMillis
	}
	if req.Topology != nil {
		m.TopologyEpoch = req.Topology.Epoch
	}
	if e := req.UserEndpoint; e != nil {
		m.UserEndpoint = &kmeta.StreamsEndpoint{Host: e.Host, Port: e.Port}
	} else if req.MemberEpoch == 0 {
		m.UserEndpoint = nil
	}
	if req.ClientTags != nil {
		m.ClientTags = nil
		for _, tag := range req.ClientTags {
			m.ClientTags = append(m.ClientTags, kmeta.StreamsConfig{Key: tag.Key, Value: tag.Value})
		}
		slices.SortFunc(m.ClientTags, func(a, b kmeta.StreamsConfig) int { return cmp.Compare(a.Key, b.Key) })
	}
	if m.TopologyEpoch < d.topology.Epoch {
		d.status = append(d.status, topology.NewStatus(topology.StaleTopology,
			"The member's topology epoch %d is behind the group's topology epoch %d.", m.TopologyEpoch, d.topology.Epoch))
	}
	if len(d.members) == 0 && !now.Before(d.delayedUntil) {
		d.delayedUntil = now.Add(d.s.Duration(d.name, "streams.initial.rebalance.delay.ms",
			core.Bounded{Default: d.s.config.InitialDelay, Max: math.MaxInt64}))
	}
	switch {
	case d.members[d.id] == nil:
		d.cause, d.events = "a new member joined", append(d.events, core.Event{Kind: core.EventJoined, Member: d.id})
	case bytes.Equal(before, kmeta.AppendVersioned(nil, m, 0)):
		return
	case req.InstanceID == nil || !bytes.Equal(assignedBy, assignorInput(m)): // a static member may return on another host
		d.cause = "a member's metadata changed"
	}
	d.members = maps.Clone(d.members)
	d.members[d.id] = &d.member
	d.add(&kmeta.StreamsGroupMemberMetadataKey{GroupID: d.name, MemberID: d.id}, m)
}

// assignorInput encodes the part of a member's metadata on which an assignment may depend.
func assignorInput(m *kmeta.StreamsGroupMemberMetadataValue) []byte {
	return kmeta.AppendVersioned(nil, &kmeta.StreamsGroupMemberMetadataValue{
		TopologyEpoch: m.TopologyEpoch, RackID: m.RackID, ClientTags: m.ClientTags, ProcessID: m.ProcessID,
	}, 0)
}

// rackTags returns the client tags that members should have.
func (d *draft) rackTags() []string {
	text, own := d.s.Image().Config(metadata.GroupResource, d.name, "streams.rack.aware.assignment.tags")
	if !own {
		text = d.s.config.RackTags
	}
	var tags []string
	for tag := range strings.SplitSeq(text, ",") {
		if tag = strings.TrimSpace(tag); tag != "" {
			tags = append(tags, tag)
		}
	}
	return tags
}

func (d *draft) recoveryLag() int64 {
	text, _ := d.s.Image().Config(metadata.GroupResource, d.name, "streams.acceptable.recovery.lag")
	if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil {
		return n
	}
	return d.s.config.RecoveryLag
}

func (d *draft) standbys() int {
	text, _ := d.s.Image().Config(metadata.GroupResource, d.name, "streams.num.standby.replicas")
	if n, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
		return min(max(n, 0), d.s.config.StandbysMax)
	}
	return d.s.config.Standbys
}

// bump raises the group epoch if the target assignment is out of date.
func (d *draft) bump() {
	configs := []kmeta.StreamsConfig{{Key: "num.standby.replicas", Value: strconv.Itoa(d.standbys())}}
	if tags := d.rackTags(); tags != nil {
		configs = append(configs, kmeta.StreamsConfig{Key: "rack.aware.assignment.tags", Value: strings.Join(tags, ",")})
	}
	isNew := func(c kmeta.StreamsConfig) bool {
		return !slices.ContainsFunc(d.LastAssignmentConfigs, func(last kmeta.StreamsConfig) bool {
			return last.Key == c.Key && last.Value == c.Value
		})
	}
	next := d.StreamsGroupMetadataValue // with the epochs that Kafka keeps for its topology description plug-in
	next.Epoch = d.Epoch + 1
	next.MetadataHash = d.layoutHash
	next.ValidatedTopologyEpoch = -1
	next.LastAssignmentConfigs = configs
	if d.layout.Ready() {
		next.ValidatedTopologyEpoch = d.topology.Epoch
	}
	switch {
	case d.cause != "":
	case next.MetadataHash != d.MetadataHash || next.ValidatedTopologyEpoch != d.ValidatedTopologyEpoch:
		d.cause = "topics changed"
	case isNew(configs[0]):
		d.cause = "the number of standby replicas changed"
	case len(configs) != len(d.LastAssignmentConfigs) || slices.ContainsFunc(configs, isNew):
		d.cause = "the rack-aware tags changed"
	default:
		return
	}
	if !d.layout.Ready() {
		d.cause += "; " + d.layout.Problem.StatusDetail
	}
	d.StreamsGroupMetadataValue, d.events = next, append(d.events, core.Event{Kind: core.EventRebalance, Cause: d.cause})
	d.add(&kmeta.StreamsGroupMetadataKey{GroupID: d.name}, &next)
}

// assign computes a new target assignment, unless the initial delay or the assignment interval holds it back.
func (d *draft) assign(now time.Time) {
	interval := d.s.Duration(d.name, "streams.assignment.interval.ms", d.s.config.AssignmentInterval)
	switch age := now.UnixMilli() - d.assignedMs; {
	case d.Epoch <= d.assignmentEpoch:
		return
	case now.Before(d.delayedUntil):
		d.status = append(d.status, topology.NewStatus(topology.AssignmentDelayed,
			"Assignment delayed due to the configured initial rebalance delay."))
		return
	case age >= 0 && age < interval.Milliseconds():
		d.status = append(d.status, topology.NewStatus(topology.AssignmentDelayed,
			"Assignment delayed due to the configured assignment interval."))
		return
	}
	ids, next := slices.Sorted(maps.Keys(d.members)), map[string]topology.Tasks{}
	var members []topology.Member
	for _, id := range ids {
		members = append(members, topology.Member{Process: d.members[id].ProcessID, Previous: d.target[id]})
	}
	for i, tasks := range d.layout.Assign(members, d.standbys()) {
		if was, ok := d.target[ids[i]]; !ok || !was.Same(tasks) {
			d.addTarget(ids[i], tasks)
		}
		next[ids[i]] = tasks
	}
	d.target, d.assignmentEpoch = next, d.Epoch
	d.add(&kmeta.StreamsGroupTargetAssignmentMetadataKey{GroupID: d.name},
		&kmeta.StreamsGroupTargetAssignmentMetadataValue{AssignmentEpoch: d.Epoch, AssignmentTimestamp: now.UnixMilli()})
}

func (d *draft) addTarget(id string, tasks topology.Tasks) {
	d.add(&kmeta.StreamsGroupTargetAssignmentMemberKey{GroupID: d.name, MemberID: id},
		&kmeta.StreamsGroupTargetAssignmentMemberValue{ActiveTasks: tasks.Record(false), StandbyTasks: tasks.Record(true)})
}

// mayOwn reports whether the member may still run any of the tasks.
func (d *draft) mayOwn(tasks topology.Tasks) bool {
	return len(tasks) > 0 && (d.owned == nil || d.owned.Common(tasks) > 0)
}

// reconcile moves the member one step towards its target: it first revokes tasks, and then gets those that are free.
func (d *draft) reconcile() {
	m, target := d.member, d.target[d.id]
	reconciled := m.state == tasksStable && m.epoch == d.assignmentEpoch
	if reconciled || d.mayOwn(m.revoking) {
		return
	}
	next := m
	next.previous = m.epoch
	next.assigned = topology.Tasks{}
	next.revoking = topology.Tasks{}
	for t, since := range m.assigned {
		if target.Has(t) {
			next.assigned[t] = since
		} else {
			next.revoking[t] = since
		}
	}
	if d.mayOwn(next.revoking) {
		next.state = tasksUnrevoked
		if m.state == tasksUnrevoked {
			next.epoch++ // it has finished one revocation, and a newer target needs another
		}
	} else {
		next.state = tasksStable
		next.epoch = d.assignmentEpoch
		next.revoking = nil
		for t := range target {
			switch {
			case next.assigned.Has(t):
			case d.unreleased(t):
				next.state = tasksUnreleased
			default:
				next.assigned[t] = next.epoch
			}
		}
	}
	if next.state == m.state && next.epoch == m.epoch && next.assigned.Same(m.assigned) {
		return
	}
	d.setAssignment(next)
}

func (d *draft) setAssignment(next member) {
	d.member = next
	d.add(&kmeta.StreamsGroupCurrentMemberAssignmentKey{GroupID: d.name, MemberID: d.id}, &kmeta.StreamsGroupCurrentMemberAssignmentValue{
		MemberEpoch: next.epoch, PreviousMemberEpoch: next.previous, State: next.state,
		ActiveTasks: next.assigned.WithEpochs(), StandbyTasks: next.assigned.Record(true),
		ActiveTasksPendingRevocation: next.revoking.WithEpochs(), StandbyTasksPendingRevocation: next.revoking.Record(true),
	})
}

// unreleased reports whether another member is still active on t, or has it in any role within this member's process.
func (d *draft) unreleased(t topology.Task) bool {
	for id, other := range d.members {
		if id == d.id {
			continue
		}
		holds := func(t topology.Task) bool { return other.assigned.Has(t) || other.revoking.Has(t) }
		if !t.Standby && holds(t) {
			return true
		}
		sameProcess := other.ProcessID == d.member.ProcessID
		if sameProcess && (holds(t.As(false)) || holds(t.As(true))) {
			return true
		}
	}
	return false
}
