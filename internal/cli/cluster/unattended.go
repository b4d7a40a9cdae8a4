package cluster

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
)

// Unattended changes a cluster as the commands of this package do with --yes and --detach. It is for a program, such as a Job of
// the Helm chart. Its errors begin with the name of the command.
type Unattended struct {
	Connection *connect.Connection
	Stdout     io.Writer // gets the plans and the results
}

// AddVoter makes a controller a voter.
func (u Unattended) AddVoter(ctx context.Context, id int32) error {
	c := u.command()
	return named("add-voter", u.run(ctx, c, func(ctx context.Context) error { return c.add(ctx, []int32{id}, joinTimeout) }))
}

// RemoveVoter takes a node's vote away, unless the quorum would then survive no failure.
func (u Unattended) RemoveVoter(ctx context.Context, id int32) error {
	c := u.command()
	return named("remove-voter", u.run(ctx, c, func(ctx context.Context) error { return c.remove(ctx, id, false) }))
}

// Decommission starts to empty and remove brokers.
func (u Unattended) Decommission(ctx context.Context, ids []int32) error {
	return named("decommission", u.execute(ctx, manage.Decommission(ids), false))
}

// CancelDecommission lets brokers stay, or join again.
func (u Unattended) CancelDecommission(ctx context.Context, ids []int32) error {
	return named("decommission", u.execute(ctx, manage.Decommission(ids), true))
}

// Rebalance starts a rebalance.
func (u Unattended) Rebalance(ctx context.Context) error {
	return named("rebalance", u.execute(ctx, manage.Rebalance(), false))
}

func (u Unattended) command() *clusterCommand {
	env := command.Env{Stdout: u.Stdout, Stderr: io.Discard}
	return &clusterCommand{Command: &cobra.Command{}, env: env, connection: u.Connection, dryRun: new(false), yes: new(true)}
}

func (u Unattended) execute(ctx context.Context, op manage.Operation, cancel bool) error {
	c := &balancerCommand{clusterCommand: u.command(), force: new(false), detach: new(true), cancel: &cancel}
	return u.run(ctx, c.clusterCommand, func(ctx context.Context) error { return c.execute(ctx, op, nil) })
}

func (u Unattended) run(ctx context.Context, c *clusterCommand, work func(context.Context) error) error {
	u.Connection.WaitFor(contactPatience)
	return u.Connection.With(ctx, c.withAdmin(work))
}

func named(subcommand string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("quire cluster %s: %w", subcommand, err)
}
