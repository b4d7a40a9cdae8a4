package group

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
)

// DescribeGroup describes a classic group for DescribeGroups v0-6. Before v6, an unknown group has the state "Dead" and no
// error. The caller fills in AuthorizedOperations.
func (s *Shard) DescribeGroup(_ time.Time, name string, version int16) kmsg.DescribeGroupsResponseGroup {
	d := kmsg.DescribeGroupsResponseGroup{
		Group: name, State: "Dead", Members: []kmsg.DescribeGroupsResponseGroupMember{}, AuthorizedOperations: -1 << 31,
	}
	g := s.groups[name]
	if g == nil || g.other != nil {
		if version >= 6 {
			d.ErrorCode, d.ErrorMessage = kerr.GroupIDNotFound.Code, new(fmt.Sprintf("Group %s not found.", name))
			if g != nil {
				d.ErrorMessage = new(fmt.Sprintf("Group %s is not a classic group.", name))
			}
		}
		return d
	}
	d.State = "Empty"
	if g.classic != nil {
		g.classic.Describe(&d)
	}
	return d
}

// ListGroups lists the groups that match the filters, sorted by name, for ListGroups v0-5. v4 filters by state and v5 by type.
// Filters ignore case.
func (s *Shard) ListGroups(now time.Time, req *kmsg.ListGroupsRequest) []kmsg.ListGroupsResponseGroup {
	passes := func(filter []string, is string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool {
			return strings.EqualFold(strings.ReplaceAll(f, "_", ""), is)
		})
	}
	return s.list(func(l kmsg.ListGroupsResponseGroup) bool {
		return passes(req.StatesFilter, l.GroupState) && passes(req.TypesFilter, l.GroupType)
	})
}

// ListProtocolType lists the groups of one protocol type.
func (s *Shard) ListProtocolType(protocolType string) []kmsg.ListGroupsResponseGroup {
	return s.list(func(l kmsg.ListGroupsResponseGroup) bool { return l.ProtocolType == protocolType })
}

func (s *Shard) list(wanted func(kmsg.ListGroupsResponseGroup) bool) (list []kmsg.ListGroupsResponseGroup) {
	for name, g := range s.groups {
		l := kmsg.ListGroupsResponseGroup{Group: name, GroupType: "classic", GroupState: "Empty"}
		if m := g.members(); m != nil {
			l.GroupType, l.ProtocolType, l.GroupState = m.Listing()
		}
		if wanted(l) {
			list = append(list, l)
		}
	}
	slices.SortFunc(list, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return list
}

// DeleteGroup deletes an empty group and its offsets, including the pending offsets of open transactions.
func (s *Shard) DeleteGroup(_ time.Time, name string, reply func(code int16)) Effect {
	refuse := func(code int16) Effect { return Effect{Then: func(error) { reply(code) }} }
	g := s.groups[name]
	switch {
	case g == nil:
		return refuse(kerr.GroupIDNotFound.Code)
	case g.classic != nil && g.classic.Active(), g.other != nil && !g.other.Empty():
		return refuse(kerr.NonEmptyGroup.Code)
	}
	recs := g.offsets.Tombstones()
	count := len(recs)
	recs = g.tombstones(recs)
	return Effect{Records: recs, Then: func(err error) {
		if err == nil {
			s.env.Emit(Event{Group: name, Kind: core.EventDeleted, Cause: "DeleteGroups", Count: count})
		}
		reply(core.CodeOf(err))
	}}
}

// ForceRebalance makes the members of a classic or consumer group revoke all their partitions, and then assigns these again.
// Members see what they would see if another member joined, was given the partitions, and left.
// A group whose members would revoke nothing gets INCONSISTENT_GROUP_PROTOCOL.
func (s *Shard) ForceRebalance(now time.Time, name string, reply func(code int16)) Effect {
	g, ok := s.server(name).(interface {
		Size() int
		ForceRebalance(time.Time) Effect
	})
	if !ok || g.Size() == 0 {
		return Effect{Then: func(error) { reply(kerr.GroupIDNotFound.Code) }}
	}
	if c, ok := g.(*classic.Group); ok && c.KeepsTasks() {
		return Effect{Then: func(error) { reply(kerr.InconsistentGroupProtocol.Code) }}
	}
	e := g.ForceRebalance(now)
	return Effect{Records: e.Records, Then: func(err error) {
		if e.Then != nil {
			e.Then(err)
		}
		reply(core.CodeOf(err))
	}}
}

// ConsumerGroupDescribe describes a consumer group.
func (s *Shard) ConsumerGroupDescribe(_ time.Time, name string) kmsg.ConsumerGroupDescribeResponseGroup {
	return s.consumers.Describe(name)
}
