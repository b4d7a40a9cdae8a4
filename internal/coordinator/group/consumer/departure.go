package consumer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// leave removes a member, or records that a static member has left temporarily. That keeps its partitions until its session expires.
func (c *Group) leave(
	now time.Time, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse),
) core.Effect {
	refuse := func(code int16, message string) core.Effect {
		return core.Effect{Then: func(error) {
			reply(&kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, ErrorCode: code, ErrorMessage: &message})
		}}
	}
	m := c.members[req.MemberID]
	if req.InstanceID != nil {
		switch holder := c.members[c.static[*req.InstanceID]]; {
		case holder == nil:
			return refuse(kerr.UnknownMemberID.Code, fmt.Sprintf("Instance id %s is unknown.", *req.InstanceID))
		case holder.id != req.MemberID:
			return refuse(kerr.FencedInstanceID.Code,
				fmt.Sprintf("Static member %s with instance id %s was fenced.", req.MemberID, *req.InstanceID))
		}
	}
	if m == nil {
		return refuse(kerr.UnknownMemberID.Code, fmt.Sprintf("Member %s is not a member of group %s.", req.MemberID, c.name))
	}
	resp := &kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, MemberID: new(m.id), MemberEpoch: req.MemberEpoch}
	var e core.Effect
	if req.MemberEpoch == core.StaticLeaveEpoch {
		away := *m
		away.previous = m.epoch
		away.epoch = core.StaticLeaveEpoch
		away.state = memberStable
		away.revoking = assignment.Set{}
		away.assigned = m.assigned.AtEpoch(0) // its successor starts at epoch 0
		e.Records = []core.Record{away.currentRecord(c.name)}
	} else {
		e = c.remove(now, []*member{m}, core.EventLeft, "")
	}
	then := e.Then
	e.Then = func(err error) {
		if then != nil {
			then(err)
		}
		if err != nil {
			resp = &kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, ErrorCode: core.CodeOf(err)}
		} else if live := c.members[req.MemberID]; live != nil {
			c.s.Stop(live.rebalance)
		}
		reply(resp)
	}
	return e
}

// fence removes a member whose session or rebalance timeout has expired.
func (c *Group) fence(now time.Time, id, cause string) core.Effect {
	m := c.members[id]
	if m == nil {
		return core.Effect{}
	}
	e := c.remove(now, []*member{m}, core.EventTimedOut, cause)
	then := e.Then
	e.Then = func(err error) {
		if err != nil {
			if live := c.members[id]; live != nil && c.isCurrent() {
				c.renewSession(now, live) // the next timeout tries again
				c.watchRevocation(now, live)
			}
			return
		}
		then(nil)
	}
	return e
}

// remove removes members and raises the group epoch. If only classic members are left, the group may be downgraded.
func (c *Group) remove(now time.Time, going []*member, kind core.EventKind, cause string) core.Effect {
	var recs []core.Record
	d := c.newDraft(now)
	d.gone = map[string]struct{}{}
	for _, m := range going {
		recs = append(recs, removal(c.name, m.id)...)
		d.gone[m.id] = struct{}{}
	}
	unused := map[string]struct{}{}
	for _, m := range going {
		if m.regex != "" && !d.uses(m.regex) {
			unused[m.regex] = struct{}{}
		}
	}
	for _, regex := range slices.Sorted(maps.Keys(unused)) {
		recs = append(recs, core.Tombstone(&kmeta.ConsumerGroupRegularExpressionKey{GroupID: c.name, RegularExpression: regex}))
	}
	epoch := c.epoch + 1
	emitEvents := func(err error) {
		if err != nil {
			return
		}
		for _, m := range going {
			c.s.Emit(core.Event{Group: c.name, Kind: kind, Member: m.id, Instance: m.instance, Generation: epoch, Cause: cause})
		}
		if len(d.members()) == 0 {
			c.s.Emit(core.Event{Group: c.name, Kind: core.EventEmpty, Generation: epoch})
		}
	}
	if left := d.members(); c.mayDowngrade(left) {
		return c.downgrade(now, left, true, emitEvents)
	}
	recs = append(recs, epochRecord(c.name, epoch, d.hashOf(d.members())))
	if len(d.members()) == 0 { // the empty target is up to date, and the next member does not wait for the assignment interval
		recs = append(recs, core.NewRecord(&kmeta.ConsumerGroupTargetAssignmentMetadataKey{GroupID: c.name},
			&kmeta.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch}, 0))
	}
	return core.Effect{Records: recs, Then: emitEvents}
}
