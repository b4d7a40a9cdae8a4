package mirror

import (
	"context"
	"maps"
	"path"
	"strings"

	"github.com/quire-log/quire/internal/private"
)

// A Sweeper removes the records of topics and groups that the target no longer has from the state log.
type Sweeper struct {
	*Link
	unused map[string]bool // at the last sweep; one broker's metadata may be old
}

func (s *Sweeper) Sweep(ctx context.Context) error {
	target, err := s.Target.Survey(ctx)
	if err != nil {
		return err
	}
	groups, err := s.Target.Groups(ctx, target.Addresses(), target.Names(private.MirrorState.IsCopy))
	if err != nil {
		return err
	}
	used, unused := map[string]bool{}, map[string]bool{}
	for _, t := range target.Described {
		used[TopicPrefix+IDText(t.ID)] = true
	}
	for _, name := range target.AllNames() {
		used[OpeningPrefix+name], used[OriginalPrefix+name] = true, true
	}
	for _, g := range groups {
		for _, o := range g.Offsets {
			used[GroupPrefix+g.Name+"/"+PartitionOf(o).String()] = true
		}
	}
	isGone := func(name string) bool {
		if !used[name] {
			unused[name] = true
		}
		return unused[name] && s.unused[name]
	}
	err = s.State.Update(ctx, func(t *Table) {
		for key := range t.Values {
			if group, found := strings.CutPrefix(key, GroupPrefix); found && !IsTaken(t, group) {
				own := Get[OwnOffsets](t, key)
				maps.DeleteFunc(own, func(partition string, _ []int64) bool { return isGone(key + "/" + partition) })
				t.Set(key, own)
			} else if strings.HasPrefix(key, TopicPrefix) && isGone(path.Dir(key)) {
				t.Set(key, nil)
			} else if byName := strings.HasPrefix(key, OpeningPrefix) || strings.HasPrefix(key, OriginalPrefix); byName && isGone(key) {
				t.Set(key, nil)
			}
		}
	})
	if err == nil {
		s.unused = unused
	}
	return err
}
