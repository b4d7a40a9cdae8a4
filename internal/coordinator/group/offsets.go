package group

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/metadata"
)

// OffsetCommit checks the sender of a commit against its group, and commits the offsets.
func (s *Shard) OffsetCommit(now time.Time, c *offsets.Commit, reply func(*kmsg.OffsetCommitResponse)) Effect {
	req := &c.Request
	by := core.Committer{MemberID: req.MemberID, InstanceID: req.InstanceID, Epoch: req.Generation, Version: req.Version}
	return s.offsets.Commit(now, c, s.mayCommit(now, req.Group, by), reply)
}

// TxnOffsetCommit is OffsetCommit within a transaction.
func (s *Shard) TxnOffsetCommit(now time.Time, req *kmsg.TxnOffsetCommitRequest, reply func(*kmsg.TxnOffsetCommitResponse)) Effect {
	by := core.Committer{
		MemberID: req.MemberID, InstanceID: req.InstanceID, Epoch: req.Generation, Version: math.MaxInt16,
		Transactional: true,
	}
	by.OldCodes = req.Version < 6
	return s.offsets.TxnCommit(now, req, s.mayCommit(now, req.Group, by), reply)
}

func (s *Shard) mayCommit(now time.Time, name string, by core.Committer) core.Permission {
	g, anonymous := s.groups[name], by.MemberID == "" && by.InstanceID == nil
	switch {
	case len(name) > core.MaxName:
		return core.Permission{Code: kerr.InvalidGroupID.Code}
	case g == nil && s.noMemory != nil && s.noMemory():
		return core.Permission{Code: kerr.CoordinatorLoadInProgress.Code}
	case g == nil && by.Epoch < 0:
		return core.Permission{}
	case g == nil && by.Version >= 9 && !by.OldCodes:
		return core.Permission{Code: kerr.GroupIDNotFound.Code}
	case g == nil:
		return core.Permission{Code: kerr.IllegalGeneration.Code}
	case by.Transactional && by.Epoch == -1 && anonymous && !g.isShare(): // a producer that does not know the member
		return core.Permission{}
	case g.members() != nil:
		return g.members().MayCommit(now, by)
	case by.Epoch < 0:
		return core.Permission{}
	}
	return core.Permission{Code: kerr.UnknownMemberID.Code}
}

// OffsetFetch answers OffsetFetch v1-10 for one group. The caller converts requests before v8 to this form. v9 checks the member.
func (s *Shard) OffsetFetch(
	_ time.Time, req *kmsg.OffsetFetchRequestGroup, version int16, requireStable bool,
) kmsg.OffsetFetchResponseGroup {
	g := s.groups[req.Group]
	if g == nil {
		return s.offsets.Fetch(nil, req, version, requireStable)
	}
	if m := g.members(); m != nil && version >= 9 {
		if code := m.MayFetch(core.Text(req.MemberID), req.MemberEpoch); code != 0 {
			return kmsg.OffsetFetchResponseGroup{Group: req.Group, ErrorCode: code}
		}
	}
	return s.offsets.Fetch(&g.offsets, req, version, requireStable)
}

// OffsetDelete deletes offsets of topics that no member subscribes to. It refuses an active group whose members are not consumers.
func (s *Shard) OffsetDelete(_ time.Time, req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) Effect {
	resp := &kmsg.OffsetDeleteResponse{}
	var recs []Record
	switch g := s.groups[req.Group]; {
	case g == nil || g.isShare():
		resp.ErrorCode = kerr.GroupIDNotFound.Code
	case g.classic != nil && g.classic.Opaque():
		resp.ErrorCode = kerr.NonEmptyGroup.Code
	default:
		resp.Topics, recs = g.offsets.Delete(req, func(topic string) bool { return !g.empty() && g.members().Subscribed(topic) })
	}
	return Effect{Records: recs, Then: func(err error) {
		if err != nil && len(recs) > 0 {
			resp.ErrorCode, resp.Topics = core.CodeOf(err), nil
		}
		reply(resp)
	}}
}

// OffsetsBeyondEnd emits and returns an event for each group and topic with offsets beyond the log end. logEnds returns the log end
// offsets of a topic's partitions, with -1 for unknown ones.
func (s *Shard) OffsetsBeyondEnd(logEnds func(*metadata.Topic) []int64) (events []Event) {
	ends := map[string][]int64{}
	cached := func(t *metadata.Topic) []int64 {
		if ends[t.Name] == nil {
			ends[t.Name] = logEnds(t)
		}
		return ends[t.Name]
	}
	for _, g := range s.groups {
		events = g.offsets.BeyondEnd(events, cached)
	}
	for _, e := range events {
		s.env.Emit(e)
	}
	return events
}

// A Summary says how many committed offsets a group has, and whether it is in use.
type Summary struct {
	Name               string
	Topics, Partitions int
	LastCommitMs       int64
	HasMembers         bool
}

// Summaries describes the groups that have committed offsets: one group, or all if only is empty.
func (s *Shard) Summaries(only string) (all []Summary) {
	s.each(only, func(g *group) {
		if topics, partitions, ms := g.offsets.Count(); partitions > 0 {
			all = append(all, Summary{g.name(), topics, partitions, ms, !g.empty()})
		}
	})
	return all
}

// A Standing is a group that has consumers, with the history of its commits.
type Standing struct {
	Name, Type string
	Roster
	Moves   []offsets.Move
	Rhythms map[string]offsets.Rhythm // by topic
	// InTransaction lists the partitions for which an open transaction has an offset. They have no Offset and no time.
	InTransaction []offsets.Move
}

// Standings describes the groups that have consumers: one group, or all if only is empty. It leaves out those whose offsets
// and assigned partitions exceed room, from which it subtracts the others.
func (s *Shard) Standings(only string, room *int) (all []Standing) {
	s.each(only, func(g *group) {
		if g.empty() || *room <= 0 {
			return
		}
		roster := g.members().Roster()
		_, size, _ := g.offsets.Count()
		for _, m := range roster.Members {
			for _, t := range m.Partitions {
				size += len(t.Partitions)
			}
		}
		if len(roster.Members) > 0 && size <= *room {
			*room -= size
			groupType, _, _ := g.members().Listing()
			all = append(all, Standing{g.name(), groupType, roster, g.offsets.Moves(), g.offsets.Rhythms(), g.offsets.Pending()})
		}
	})
	return all
}

// each visits one group, or all if only is empty.
func (s *Shard) each(only string, visit func(*group)) {
	if only == "" {
		for _, g := range s.groups {
			visit(g)
		}
	} else if g := s.groups[only]; g != nil {
		visit(g)
	}
}
