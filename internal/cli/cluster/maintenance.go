package cluster

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
)

const maintenanceAbout = `Waits until a node can stop without making a partition or the controller quorum unavailable.
It then moves leadership away from the node, and keeps it away. Nodes that are in maintenance already count as stopped.
The node still leads a partition that has no other replica in sync, and new topics use it only if they need it.
The command refuses if the node has a partition's only replica, or is one of fewer than three voters. --force accepts that.
--dry-run only says whether it can stop now.
--end waits until the node runs and is in sync, and gives its leadership back. With --force it does not wait.
Exit code: 0 the node can stop, or is back; 1 it cannot stop, or is not back; 2 usage error.`

const maintenanceExample = `  quire cluster maintenance 2 --yes     # then stop, change and start node 2
  quire cluster maintenance 2 --end`

// Maintenance is `quire cluster maintenance`.
func Maintenance(env command.Env) *cobra.Command {
	c := newBalancerCommand(env, &cobra.Command{
		Use:     "maintenance ID [--end] [--dry-run] [--yes] [--force] [--detach] [--timeout DURATION]",
		Short:   "prepare a node to stop, or bring it back",
		Long:    maintenanceAbout,
		Example: maintenanceExample,
		Args:    cobra.ArbitraryArgs,
	})
	end := c.Flags().Bool("end", false, "end the maintenance")
	c.RunE = func(_ *cobra.Command, args []string) error {
		ids, err := parseNodeIDs(args)
		if err != nil {
			return err
		}
		if len(ids) > 1 {
			return command.Usagef("expected one node id")
		}
		id, query := ids[0], manage.Maintenance(ids[0]).Query
		return c.runSteps(*c.timeout, func(ctx context.Context) error {
			r, err := c.report(ctx, query, startPatience)
			switch {
			case err != nil:
				return err
			case *end:
				return c.endMaintenance(ctx, id, r)
			}
			return c.beginMaintenance(ctx, id, query, r)
		})
	}
	return c.Command
}

func (c *balancerCommand) beginMaintenance(ctx context.Context, id int32, query url.Values, r *admin.ClusterReport) (err error) {
	switch {
	case len(r.Stop.Obstacles) > 0:
		c.say("Node %d cannot stop now:\n%s", id, describeObstacles(r.Stop.Obstacles))
	case len(r.Stop.Risks) == 0:
		c.say("Node %d can stop safely. While it is stopped, the cluster %s.", id, manage.DescribeTolerance(r.Plan.Survives))
		if len(r.Stop.Unchecked) > 0 {
			c.say("That assumes working disks on %s, which did not report them.", units.Nodes("node", r.Stop.Unchecked))
		}
	}
	if slices.Contains(r.Operations.Maintenance, id) {
		c.say("It is in maintenance already.")
		err = c.acceptRisks(r.Stop.Risks)
	} else {
		c.say("Plan: %s. No data moves.", manage.DescribeHandover(id, r))
		if r, err = c.agree(ctx, manage.Maintenance(id), r, r.Stop.Risks); err == nil && !*c.dryRun {
			err = c.enterMaintenance(ctx, id, query)
		}
	}
	switch {
	case err != nil:
		return err
	case *c.dryRun && len(r.Stop.Obstacles) > 0:
		return fmt.Errorf("node %d cannot stop now", id)
	case *c.dryRun || *c.detach:
		return nil
	}
	left := fmt.Sprintf("Do not stop node %d. It stays in maintenance until quire cluster maintenance %[1]d --end", id)
	r, err = c.await(ctx, query, left, func(r *admin.ClusterReport) (bool, string, []balancer.Obstacle) {
		obstacles := manage.StopObstacles(r)
		over := len(obstacles) == 0 || !slices.Contains(r.Operations.Maintenance, id)
		return over, fmt.Sprintf("waiting until node %d can stop", id), obstacles
	})
	switch {
	case err != nil:
		return err
	case !slices.Contains(r.Operations.Maintenance, id):
		return fmt.Errorf("the maintenance of node %d was ended meanwhile", id)
	case len(r.Stop.Risks) > 0 && !*c.force:
		return fmt.Errorf("node %d is in maintenance, but cannot stop safely:\n%s", id, describeObstacles(r.Stop.Risks))
	}
	c.say("Node %d is in maintenance, and can stop now. Afterwards, run quire cluster maintenance %[1]d --end.", id)
	return nil
}

// enterMaintenance first waits for the node's turn, in which it keeps its leadership.
func (c *balancerCommand) enterMaintenance(ctx context.Context, id int32, query url.Values) error {
	if !*c.detach {
		left := fmt.Sprintf("Do not stop node %d. Nothing was changed", id)
		_, err := c.await(ctx, query, left, func(r *admin.ClusterReport) (bool, string, []balancer.Obstacle) {
			return len(r.Stop.Obstacles) == 0, fmt.Sprintf("waiting until node %d can stop", id), r.Stop.Obstacles
		})
		if err != nil {
			return err
		}
	}
	return c.change(ctx, manage.BeginMaintenance(id))
}

func (c *balancerCommand) endMaintenance(ctx context.Context, id int32, r *admin.ClusterReport) error {
	switch {
	case !slices.Contains(r.Operations.Maintenance, id):
		c.say("Node %d is not in maintenance. Nothing to do.", id)
		return nil
	case *c.dryRun:
		c.say("Dry run: the maintenance of node %d would end.", id)
		return nil
	case !*c.force && !*c.detach:
		left := fmt.Sprintf("Node %d stays in maintenance until you run this command again", id)
		_, err := c.await(ctx, nil, left, func(r *admin.ClusterReport) (bool, string, []balancer.Obstacle) {
			obstacles := manage.Absence(id, r)
			for i := range obstacles {
				obstacles[i].Fix += "; --force ends the maintenance without waiting"
			}
			return len(obstacles) == 0, fmt.Sprintf("waiting until node %d is back", id), obstacles
		})
		if err != nil {
			return err
		}
	}
	if err := c.change(ctx, manage.EndMaintenance(id)); err != nil {
		return err
	}
	c.say("The maintenance of node %d has ended.", id)
	c.sayTolerance(ctx, nil)
	return nil
}
