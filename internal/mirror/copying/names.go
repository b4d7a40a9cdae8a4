package copying

import (
	"cmp"
	"context"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
)

// reserveNames keeps the names that wait for their copy, so that a consumer cannot create a topic again that is in the way.
// It frees the names that need no copy.
func (c *Copier) reserveNames(ctx context.Context, source, target mirror.Survey, waiting []string) error {
	var needless []string
	for name, m := range target.Kept {
		if m.State.IsCopy() && (source.Topics[name] == nil || !c.chooses(name) || target.Described[name].Mirror.State.IsCopy()) {
			needless = append(needless, name)
		}
	}
	return cmp.Or(c.Target.StoreNames(ctx, target, waiting, private.Mirroring, c.Source.ID),
		c.Target.StoreNames(ctx, target, needless, "", ""))
}

// checkHandedOver is CheckNotAbandoned as a task of the running mirror.
func (c *Copier) checkHandedOver(ctx context.Context) error {
	target, err := c.Target.Survey(ctx)
	if err != nil || len(target.KeptNames(private.Promoted)) == 0 {
		return err
	}
	source, err := c.Source.Survey(ctx)
	if err != nil || runsOtherWay(c.Link, source, target) {
		return err
	}
	return c.CheckNotAbandoned(ctx, source, target, c.FindUncopied(source, target, c.chooses).HandedOver)
}
