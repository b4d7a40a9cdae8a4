package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Subcommands are those of `quire cluster` that this package has.
func Subcommands(env command.Env) []*cobra.Command {
	return []*cobra.Command{
		Status(env), Rebalance(env), Decommission(env), Maintenance(env), AddVoter(env), RemoveVoter(env),
		Elect(env), Losses(env), RestoreLoss(env), Recover(env),
	}
}

// A clusterCommand is what the commands that change a cluster share.
type clusterCommand struct {
	*cobra.Command
	env         command.Env
	connection  *connect.Connection
	dryRun, yes *bool
	admin       *client.Admin
}

// newClusterCommand returns a command whose --timeout bounds all of it.
func newClusterCommand(env command.Env, cmd *cobra.Command) *clusterCommand {
	return withPlanFlags(env, cmd, connect.FlagsWithTimeout(cmd))
}

// newWaitingCommand returns a command that defines --timeout itself, and passes it to runSteps.
func newWaitingCommand(env command.Env, cmd *cobra.Command) *clusterCommand {
	return withPlanFlags(env, cmd, connect.Flags(cmd.Flags()))
}

func withPlanFlags(env command.Env, cmd *cobra.Command, connection *connect.Connection) *clusterCommand {
	dryRun := cmd.Flags().Bool("dry-run", false, "show the plan, and change nothing")
	return &clusterCommand{Command: cmd, env: env, connection: connection, dryRun: dryRun, yes: command.YesFlag(cmd)}
}

// parseNodeIDs reads one or more ids, which blanks or commas separate.
func parseNodeIDs(words []string) (ids []int32, err error) {
	for _, word := range command.SplitList(strings.Join(words, ",")) {
		id, err := strconv.ParseUint(word, 10, 31)
		if err != nil {
			return nil, command.Usagef("%q is not a node id", word)
		}
		if !slices.Contains(ids, int32(id)) {
			ids = append(ids, int32(id))
		}
	}
	if len(ids) == 0 {
		return nil, command.Usagef("expected a node id")
	}
	return ids, nil
}

// run leaves signals their default action: each change is one record, so the command may end at any time.
func (c *clusterCommand) run(work func(context.Context) error) error {
	return c.connection.Run(c.withAdmin(work))
}

// runSteps is run for work that waits for the cluster's progress, up to timeout. The work renews the deadline after each step.
func (c *clusterCommand) runSteps(timeout time.Duration, work func(context.Context) error) error {
	c.connection.WaitFor(min(timeout, contactPatience))
	return c.run(work)
}

func (c *clusterCommand) withAdmin(work func(context.Context) error) func(context.Context, *client.Admin) error {
	return func(ctx context.Context, a *client.Admin) error {
		c.admin = a
		a.UseQuickestBroker()
		return work(ctx)
	}
}

func (c *clusterCommand) say(format string, args ...any) {
	fmt.Fprintln(c.env.Stdout, command.PrintableExcept(fmt.Sprintf(format, args...), "\n"))
}
