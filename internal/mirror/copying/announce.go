package copying

import (
	"context"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
)

// announceTarget returns a task that stores the target's address in a Quire source, once. quire erase names the copy from there.
func (c *Copier) announceTarget() func(context.Context) error {
	done := !c.Source.Quire
	return func(ctx context.Context) error {
		if done {
			return nil
		}
		address := strings.Join(c.Target.Seeds, ",")
		err := c.Source.Quick.SetState(ctx, map[string]*string{metadata.StandbyPrefix + c.Target.ID: &address})
		if client.IsDenied(err) {
			c.warn("announcement", "Without AlterConfigs on the source cluster, quire erase there does not name this copy.")
			err = nil
		}
		done = err == nil
		return c.Source.Blame(err)
	}
}
