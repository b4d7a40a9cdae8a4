package switching

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// Reserve gives names to the mirror, and returns them and those that stay handed over.
// Without names, it takes those that were handed over and have no topic.
func Reserve(ctx context.Context, target *transfer.Cluster, names []string) (reserved, left []string, _ error) {
	l, err := mirror.OpenLink(ctx, nil, target)
	if err != nil {
		return nil, nil, err
	}
	var now mirror.Survey
	var last mirror.Run
	err = target.Retry(ctx, nil, func() (err error) {
		if now, err = l.Target.Survey(ctx); err == nil {
			last, err = l.LastRun(ctx)
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	var recreated []string
	if len(names) == 0 {
		names = slices.DeleteFunc(now.KeptNames(private.Promoted), now.Has)
		recreated = mirror.Without(now.KeptNames(private.Promoted), names)
	}
	for _, name := range names {
		if state := now.Described[name].Mirror.State; state != "" {
			return nil, nil, fmt.Errorf("topic %s exists in the state %s: to copy it anew, delete it first", name, state)
		}
	}
	left = mirror.Without(now.HandedOver(last.Source), names)
	if err := reserve(ctx, l, names, left, last); err != nil {
		return nil, nil, err
	}
	if len(recreated) > 0 {
		err = fmt.Errorf("these topics were created again after their deletion, so they are not copied: %s. "+
			"Stop their clients, and add --from SOURCE --delete", units.Some(recreated))
	}
	return names, left, err
}

// reserve gives names and their groups to the last mirror. left has the sorted names that stay handed over.
func reserve(ctx context.Context, l *mirror.Link, names, left []string, last mirror.Run) error {
	if last.ID != "" {
		err := l.Target.Retry(ctx, nil, func() error {
			return l.State.Update(ctx, func(t *mirror.Table) { copying.ReleaseGroups(t, left) })
		})
		if err != nil {
			return err
		}
	}
	return l.Target.ChangeNames(ctx, names, private.Mirroring, last.Source)
}
