package mirror

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

const reserveAbout = `Gives topic names to the mirror, so that it copies them and no client can create them.
A promoted topic is never copied again without this, even after its deletion. Use it after a rehearsal.
It deletes nothing. quire mirror failover gives a name back to the clients.`

// Reserve is `quire mirror reserve`.
func Reserve(env command.Env) *cobra.Command {
	c := &mirrorCommand{env: env, Command: &cobra.Command{
		Use:     "reserve (TOPIC... | --all)",
		Short:   "have topics copied again that were promoted and deleted",
		Long:    reserveAbout,
		Example: "  quire mirror reserve --bootstrap-server standby:9092 orders",
		Args:    cobra.ArbitraryArgs,
	}}
	c.target = connect.FlagsWithTimeout(c.Command)
	all := c.Flags().Bool("all", false, "choose all promoted topics that were deleted")
	c.RunE = func(_ *cobra.Command, topics []string) error {
		if err := checkChoice(topics, *all); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, _, target *transfer.Cluster) error {
			names, left, err := mirror.Reserve(ctx, target, topics)
			if err == nil {
				c.say("Reserved for the mirror: %s.", cmp.Or(units.Some(names), "nothing, since no promoted topic is deleted"))
			}
			if len(left) > 0 {
				c.warn([]string{"These topics stay promoted, and are not copied: " + units.Some(left) + "."})
			}
			return err
		})
	}
	return c.Command
}
