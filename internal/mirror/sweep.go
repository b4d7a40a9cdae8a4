package mirror

import (
	"context"
	"maps"
	"path"
	"strings"

	"github.com/quire-log/quire/internal/private"
)

// A sweeper removes the records of topics and groups that the target no longer has from the state log.
type sweeper struct {
	*link
	unused map[string]bool // at the last sweep; one broker's metadata may be old
}

func (s *sweeper) sweep(ctx context.Context) error {
	target, err := s.target.survey(ctx)
	if err != nil {
		return err
	}
	groups, err := s.target.groups(ctx, target.Addresses(), target.names(private.MirrorState.IsCopy))
	if err != nil {
		return err
	}
	used, unused := map[string]bool{}, map[string]bool{}
	for _, t := range target.described {
		used[topicPrefix+idText(t.ID)] = true
	}
	for _, name := range target.allNames() {
		used[openingPrefix+name], used[originalPrefix+name] = true, true
	}
	for _, g := range groups {
		for _, o := range g.Offsets {
			used[groupPrefix+g.Name+"/"+partitionOf(o).String()] = true
		}
	}
	isGone := func(name string) bool {
		if !used[name] {
			unused[name] = true
		}
		return unused[name] && s.unused[name]
	}
	err = s.state.update(ctx, func(t *table) {
		for key := range t.values {
			if group, found := strings.CutPrefix(key, groupPrefix); found && !isTaken(t, group) {
				own := get[ownOffsets](t, key)
				maps.DeleteFunc(own, func(partition string, _ []int64) bool { return isGone(key + "/" + partition) })
				t.set(key, own)
			} else if strings.HasPrefix(key, topicPrefix) && isGone(path.Dir(key)) {
				t.set(key, nil)
			} else if byName := strings.HasPrefix(key, openingPrefix) || strings.HasPrefix(key, originalPrefix); byName && isGone(key) {
				t.set(key, nil)
			}
		}
	})
	if err == nil {
		s.unused = unused
	}
	return err
}
