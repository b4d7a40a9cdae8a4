package group

import (
	"time"

	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/coordinator/group/share"
	"github.com/quire-log/quire/internal/kmeta"
)

// A group is all state of one group id. Between events it has at most one of classic and other. With neither, it holds
// the offsets of clients that commit without being members.
type group struct {
	s *Shard

	// A classic group exists before its record does, so it briefly coexists with the group that the record's batch deletes.
	classic *classic.Group
	other   core.Group // a consumer, share or streams group, which only replay sets

	// inLog is whether the log has the record of a classic group; stored is that record, kept only until Loaded.
	inLog  bool
	stored *kmeta.GroupMetadataValue

	offsets offsets.Group
	cleanup core.Timer // deletes offsets that expired or whose topics are gone, and then the group
}

func (s *Shard) groupOf(name string) *group {
	g := s.groups[name]
	if g == nil {
		g = &group{s: s, offsets: s.offsets.NewGroup(name)}
		g.cleanup.Fire = g.clean
		s.groups[name] = g
	}
	return g
}

func (g *group) name() string { return g.offsets.Name() }

// members returns the group's protocol, or nil. g may be nil.
func (g *group) members() core.Group {
	switch {
	case g == nil:
		return nil
	case g.other == nil && g.classic != nil:
		return g.classic
	}
	return g.other
}

// isShare reports whether g is a share group, which has no offsets and is never converted or expired. g may be nil.
func (g *group) isShare() bool {
	_, is := g.members().(*share.Group)
	return is
}

func (g *group) empty() bool { return g.members() == nil || g.members().Empty() }

// directory is the core.Directory of a shard.
type directory struct{ s *Shard }

func (d directory) Find(name string) (core.Group, bool) {
	g := d.s.groups[name]
	return g.members(), g != nil
}

func (d directory) Set(name string, other core.Group) {
	g := d.s.groupOf(name)
	g.other = other
	if other != nil && g.stored != nil { // compaction took the classic group's tombstone during this load
		g.inLog, g.stored = false, nil
	}
	delete(d.s.shareGroups, name)
	if shared, ok := other.(*share.Group); ok {
		d.s.shareGroups[g.name()] = shared
	}
	g.keepOrForget()
}

func (d directory) Watch(name string, now time.Time) {
	if g := d.s.groups[name]; g != nil && d.s.loaded && !g.cleanup.Running() {
		d.s.env.Arm(&g.cleanup, now.Add(d.s.config.Offsets.CheckInterval))
	}
}

// loaded builds a classic group from its record, and starts the timers.
func (g *group) loaded(now time.Time) {
	if g.stored != nil {
		g.classic, g.stored = g.s.classics.Load(now, g.name(), g.stored), nil
	}
	if m := g.members(); m != nil {
		m.Loaded(now)
	}
	next := now.Add(g.s.config.Offsets.CheckInterval)
	if g.offsets.HasOrphans() {
		next = now
	}
	g.s.env.Arm(&g.cleanup, next)
}

// keepOrForget removes the group from the shard if it has no record, no protocol and no offsets.
func (g *group) keepOrForget() {
	if g.inLog || g.members() != nil || !g.offsets.Empty() {
		return
	}
	g.s.env.Stop(&g.cleanup)
	delete(g.s.groups, g.name())
	g.s.recent = nil
}

// tombstones appends the records that delete the group itself.
func (g *group) tombstones(recs []Record) []Record {
	if m := g.members(); m != nil {
		return m.Tombstones(recs)
	}
	return append(recs, classic.Tombstone(g.name())) // Kafka writes it for groups that never had a record, too
}

// retention is the group's offsets.Retention.
func (g *group) retention(topic string) (keep bool, sinceMs int64) {
	if keeps := g.s.config.KeepsOffsets; keeps != nil && keeps(g.s.env.Image(), g.name(), topic) {
		return true, -1
	}
	if g.classic != nil {
		return g.classic.Retention(topic)
	}
	return g.other != nil && g.other.Subscribed(topic), -1
}

// clean deletes offsets that expired and offsets of topics that are gone, and the group when nothing else is left of it.
func (g *group) clean(now time.Time) Effect {
	env := &g.s.env
	recs, orphans, all := g.offsets.Expire(now, g.retention)
	expired := len(recs)
	next := now.Add(g.s.config.Offsets.CheckInterval)
	if expired == offsets.MaxTombstones {
		next = now
	}
	if all && g.empty() && !g.isShare() && orphans == 0 {
		recs = g.tombstones(recs)
	}
	env.Arm(&g.cleanup, next)
	if len(recs) == 0 {
		return Effect{}
	}
	return Effect{Records: recs, Then: func(err error) {
		switch {
		case err != nil:
			env.Arm(&g.cleanup, now.Add(g.s.config.Offsets.CheckInterval)) // an immediate retry would fail again
			return
		case orphans > 0:
			env.Emit(Event{Group: g.name(), Kind: core.EventExpired, Cause: "topics were deleted", Count: expired})
		case expired > 0:
			env.Emit(Event{Group: g.name(), Kind: core.EventExpired, Cause: "offsets.retention.minutes", Count: expired})
		}
		if len(recs) > expired {
			env.Emit(Event{Group: g.name(), Kind: core.EventDeleted, Cause: "no members, no offsets"})
		}
	}}
}
