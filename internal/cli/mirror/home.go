package mirror

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/transfer"
)

const homeAbout = `Makes the cluster at --from the home cluster, after the applications have moved there for good.
The home cluster is at first the source of a pair's first mirror. A mirror into it copies no topic configs and no deletions of records.
From this command on, the cluster at --bootstrap-server is an ordinary standby: its topics get the configs of --from,
and lose the records that --from no longer has, unless the mirror has --retention. Running mirrors follow within seconds.`

// Home is `quire mirror home`.
func Home(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "home --from SOURCE [--dry-run] [--yes]",
		Short:   "make the source the home cluster, after moving for good",
		Long:    homeAbout,
		Example: "  quire mirror home --from new:9092 --bootstrap-server old:9092",
		Args:    command.Args(0, 0, ""),
	}
	c := &mirrorCommand{env: env, Command: cmd}
	dryRun, yes := command.DryRunFlag(cmd), command.YesFlag(cmd)
	c.target, c.source = connect.FlagsWithStepTimeout(cmd), connect.SourceFlags(c.Flags())
	c.RunE = func(*cobra.Command, []string) error {
		if err := c.needSource(); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			change, err := switching.NewHomeChange(ctx, source, target)
			if err != nil {
				return err
			}
			if !change.Needless {
				c.say("The topics at %s will follow the configs of %s, and lose the records that it no longer has.",
					target.Seeds[0], source.Seeds[0])
			}
			if *dryRun {
				return nil
			}
			question := fmt.Sprintf("Make %s the home cluster?", source.Seeds[0])
			if err := command.Confirm(ctx, env, question, *yes || change.Needless); err != nil {
				return err
			}
			if err := change.Run(ctx); err != nil {
				return fmt.Errorf("%w\nRun the command again to complete it", err)
			}
			c.say("%s is the home cluster, and %s its standby.", source.Seeds[0], target.Seeds[0])
			return nil
		})
	}
	return c.Command
}
