package mirror

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/transfer"
)

const reserveAbout = `Gives topic names to the mirror, so that it copies them and no client can create them.
A promoted topic is never copied again without this, even after its deletion.
With --delete, it ends a rehearsal: it first deletes the promoted topics that the main cluster at --from has, with all that
was written to them. It refuses if that cluster has closed them, has become the standby, or lacks their earlier records.
After a crash, run it again. Without --delete, it deletes nothing. quire mirror failover gives a name back to the clients.`

const reserveExample = `  quire mirror reserve --bootstrap-server standby:9092 orders
  quire mirror reserve --from main:9092 --bootstrap-server standby:9092 --all --delete`

// Reserve is `quire mirror reserve`.
func Reserve(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "reserve (TOPIC... | --all) [--from SOURCE --delete [--dry-run] [--yes]]",
		Short:   "have promoted topics copied again, as after a rehearsal",
		Long:    reserveAbout,
		Example: reserveExample,
		Args:    cobra.ArbitraryArgs,
	}
	c := &openCommand{mirrorCommand: mirrorCommand{env: env, Command: cmd}, dryRun: command.DryRunFlag(cmd), yes: command.YesFlag(cmd)}
	c.target, c.source = connect.FlagsWithStepTimeout(cmd), connect.SourceFlags(c.Flags())
	all := c.Flags().Bool("all", false, "choose all promoted topics that were deleted, or with --delete all promoted ones")
	deletes := c.Flags().Bool("delete", false, "delete the promoted topics first, which ends a rehearsal")
	c.RunE = func(_ *cobra.Command, topics []string) error {
		if err := checkChoice(topics, *all); err != nil {
			return err
		}
		if *deletes != c.source.Given() || (*c.dryRun && !*deletes) {
			return command.Usagef("--delete needs --from, which names the main cluster; --from and --dry-run need --delete")
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			if *deletes {
				return c.endRehearsal(ctx, source, target, topics)
			}
			names, left, err := switching.Reserve(ctx, target, topics)
			if err == nil || len(names) > 0 {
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

func (c *openCommand) endRehearsal(ctx context.Context, source, target *transfer.Cluster, topics []string) error {
	r, err := switching.NewRehearsal(ctx, source, target, topics)
	if err != nil {
		return err
	}
	c.warn(r.Warnings)
	if len(r.Topics) == 0 {
		c.say("No promoted topic is left to give back to the mirror.")
		return nil
	}
	c.say("To be deleted and copied anew: %s.", strings.Join(r.Topics, ", "))
	c.say("They have got %s since they were opened, which only this cluster has.", command.Count(r.Written, "offset"))
	if *c.dryRun {
		return nil
	}
	question := fmt.Sprintf("Was that a rehearsal? Delete %s in the cluster at %s?", count(len(r.Topics), "topic"), target.Seeds[0])
	if err := command.Confirm(ctx, c.env, question, *c.yes); err != nil {
		return err
	}
	if err := r.End(ctx); err != nil {
		return fmt.Errorf("%w\nRun the command again to complete it", err)
	}
	c.say("Reserved for the mirror: %s.", units.Some(r.Topics))
	return nil
}
