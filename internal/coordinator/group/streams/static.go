package streams

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// claimInstance checks that the member may use an instance id. One that joins takes the place of the member that left with it.
func (d *draft) claimInstance(instance string, joins bool) core.Refusal {
	if m := d.members[d.id]; joins && m != nil && core.Text(m.InstanceID) != instance {
		return core.OtherInstance(d.id, instance)
	}
	var owner string
	for id, m := range d.members {
		if m.InstanceID != nil && *m.InstanceID == instance {
			owner = id
		}
	}
	switch old := d.members[owner]; {
	case old == nil && !joins:
		return core.Refuse(kerr.UnknownMemberID.Code, "Instance id %s is unknown.", instance)
	case old == nil || (owner == d.id && (!joins || old.epoch != core.StaticLeaveEpoch)):
	case !joins:
		return core.Refuse(kerr.FencedInstanceID.Code,
			"Static member %s with instance id %s was fenced by member %s.", d.id, instance, owner)
	case old.epoch != core.StaticLeaveEpoch:
		return core.Refuse(kerr.UnreleasedInstanceID.Code,
			"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.",
			d.id, instance, owner)
	default:
		d.replace(owner)
	}
	return core.Refusal{}
}

// replace gives the draft's member the metadata and the tasks of another, without a rebalance.
func (d *draft) replace(id string) {
	old, target := d.members[id], d.target[id]
	next := member{StreamsGroupMemberMetadataValue: old.StreamsGroupMemberMetadataValue, state: old.state, assigned: old.assigned}
	d.members, d.target = maps.Clone(d.members), maps.Clone(d.target)
	delete(d.members, id)
	delete(d.target, id)
	d.members[d.id], d.target[d.id] = &next, target
	d.recs = append(d.recs, d.memberTombstones(id)...)
	d.add(&kmeta.StreamsGroupMemberMetadataKey{GroupID: d.name, MemberID: d.id}, &next.StreamsGroupMemberMetadataValue)
	d.addTarget(d.id, target)
	d.setAssignment(next)
	d.events = append(d.events, core.Event{Kind: core.EventJoined, Member: d.id, Instance: *old.InstanceID})
}

// leaveForNow keeps a static member's tasks for its successor, until its session times out.
func (d *draft) leaveForNow(then func(error)) core.Effect {
	next := d.member
	next.epoch = core.StaticLeaveEpoch
	next.revoking = nil
	next.assigned = maps.Clone(next.assigned)
	for t := range next.assigned {
		next.assigned[t] = 0
	}
	d.setAssignment(next)
	return core.Effect{Records: d.recs, Then: func(err error) {
		if err == nil {
			d.s.Stop(next.revocation)
		}
		then(err)
	}}
}
