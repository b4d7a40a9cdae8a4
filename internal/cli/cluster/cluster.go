package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Subcommands are those of `quire cluster` that this package has.
func Subcommands() []command.Command {
	return []command.Command{
		{Name: "status", Summary: "show brokers, quorum, load, moves, findings, and how many failures the cluster survives", Run: Status},
		{Name: "rebalance", Summary: "even out replicas, leaders and disk use", Run: Rebalance},
		{Name: "decommission", Summary: "empty a broker and remove it from the cluster", Run: Decommission},
		{Name: "maintenance", Summary: "prepare a node to stop, or bring it back", Run: Maintenance},
		{Name: "add-voter", Summary: "make controllers voters of the quorum", Run: AddVoter},
		{Name: "remove-voter", Summary: "take a node's vote away", Run: RemoveVoter},
		{
			Name: "elect", Summary: "end the wait of partitions without a leader, after showing what that drops",
			Run: Elect, Args: command.Several(command.Topic),
		},
		{Name: "losses", Summary: "list the records that were lost, and acknowledge that", Run: Losses},
		{Name: "recover", Summary: "rebuild a quorum that has lost most of its voters", Run: Recover, Args: command.One(command.File)},
	}
}

// A clusterCommand is what the commands that change a cluster share.
type clusterCommand struct {
	*command.Parser
	connection  *connect.Connection
	dryRun, yes *bool
	admin       *client.Admin
}

// newClusterCommand returns a command whose --timeout bounds all of it.
func newClusterCommand(env command.Env, name, about string) *clusterCommand {
	p := command.NewParser(env, name, about)
	return withPlanFlags(p, connect.FlagsWithTimeout(p))
}

// newWaitingCommand returns a command that defines --timeout itself, and passes it to runSteps.
func newWaitingCommand(env command.Env, name, about string) *clusterCommand {
	p := command.NewParser(env, name, about)
	return withPlanFlags(p, connect.Flags(p.Flags))
}

func withPlanFlags(p *command.Parser, connection *connect.Connection) *clusterCommand {
	dryRun := p.Flags.Bool("dry-run", false, "show the plan, and change nothing")
	return &clusterCommand{Parser: p, connection: connection, dryRun: dryRun, yes: p.YesFlag()}
}

// ids parses the command line.
func (c *clusterCommand) ids(args []string) (ids []int32, ok bool, code int) {
	words, ok, code := c.Parse(args)
	if !ok {
		return nil, false, code
	}
	for _, word := range command.SplitList(strings.Join(words, ",")) {
		id, err := strconv.ParseUint(word, 10, 31)
		if err != nil {
			return nil, false, c.UsageError("%q is not a node id", word)
		}
		if !slices.Contains(ids, int32(id)) {
			ids = append(ids, int32(id))
		}
	}
	if len(ids) == 0 {
		return nil, false, c.UsageError("expected a node id")
	}
	return ids, true, command.ExitOK
}

// run leaves signals their default action: each change is one record, so the command may end at any time.
func (c *clusterCommand) run(work func(context.Context) error) int {
	return c.connection.Run(c.Parser, c.withAdmin(work))
}

// runSteps is run for work that waits for the cluster's progress, up to timeout. The work renews the deadline after each step.
func (c *clusterCommand) runSteps(timeout time.Duration, work func(context.Context) error) int {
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
	fmt.Fprintln(c.Env.Stdout, command.PrintableExcept(fmt.Sprintf(format, args...), "\n"))
}
