package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/cluster/recovery"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node"
)

const recoverAbout = `Rebuilds a controller quorum that has lost a majority of its voters for good. The node of FILE, which must be
stopped, becomes the only voter. It takes the newest of its own metadata log and those in the --from directories.
Every node has a copy, so first compare all surviving nodes with --dry-run, which also works while they run.
The command shows what may be lost, and asks.
Exit code: 0 done, 1 refused or failed, 2 usage error.`

const recoverExample = `  quire cluster recover server.properties --dry-run
  quire cluster recover server.properties --from /mnt/node2/data`

// Recover is `quire cluster recover`.
func Recover(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "recover FILE [--from DIRECTORY]... [--dry-run] [--yes]",
		Short:             "rebuild a quorum that has lost most of its voters",
		Long:              recoverAbout,
		Example:           recoverExample,
		Args:              command.ArgsOr(command.NotEmpty(1), "expected the node's properties file"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	c := withPlanFlags(env, cmd, nil)
	others := cmd.Flags().StringArray("from", nil,
		"a `DIRECTORY` with another node's meta.properties and __cluster_metadata-0; may be repeated")
	overrides := cmd.Flags().StringArray("override", nil, serverconfig.OverrideHelp)
	cmd.RunE = func(_ *cobra.Command, words []string) error {
		ctx := context.Background()
		file, err := serverconfig.Read(words[0])
		if err != nil {
			return err
		}
		if err := file.Override(*overrides); err != nil {
			return command.Usagef("%v", err)
		}
		valid := file.Validate()
		if err := errors.Join(valid.Errors...); err != nil {
			return err
		}
		plan, err := node.PlanRecovery(ctx, node.Options{FS: vfs.OS(), Properties: valid.Resolved}, *others)
		if err != nil {
			return err
		}
		return c.recover(ctx, plan)
	}
	return cmd
}

func (c *clusterCommand) recover(ctx context.Context, r *recovery.Plan) error {
	c.showRecovery(r)
	switch {
	case *c.dryRun && r.Unfit != nil:
		c.say("\n%s.", sentence(r.Unfit.Error()))
		fallthrough
	case *c.dryRun:
		c.say("Dry run: nothing was changed.")
		return nil
	case r.Unfit != nil:
		return r.Unfit
	}
	if err := command.Confirm(ctx, c.env, fmt.Sprintf("Make node %d the only voter?", r.NodeID), *c.yes); err != nil {
		return err
	}
	if err := r.Apply(); err != nil {
		return err
	}
	c.say(`
Node %d is now the only voter. Next:
  1. In every node's file, name its controller listener in controller.quorum.bootstrap.servers, and remove controller.quorum.voters.
  2. Start it. Brokers that know its address follow it; restart the others.
  3. Start each other former voter. It stops, and says whether its metadata is newer than this copy, and what to do.
  4. Run quire cluster add-voter until there are three voters, and replace or decommission the lost nodes.`, r.NodeID)
	return nil
}

// straysShown is how many partition directories a plan names.
const straysShown = 10

func (c *clusterCommand) showRecovery(r *recovery.Plan) {
	c.say("Copies of the metadata of cluster %s. The best has the highest epoch, and then the highest offset:", r.ClusterID)
	var rows [][]string
	for _, m := range r.Copies {
		if m.Err != nil {
			rows = append(rows, []string{m.Dir, "-", "-", "cannot be used: " + m.Err.Error()})
		} else {
			rows = append(rows, []string{m.Dir, fmt.Sprint(m.Epoch), fmt.Sprint(m.End), m.Written.UTC().Format(time.RFC3339)})
		}
	}
	command.WriteTable(c.env.Stdout, []string{"DIRECTORY", "EPOCH", "OFFSET", "LAST CHANGE"}, rows)
	best := r.Copies[0]
	c.say("\nPlan: make node %d the only voter, with the copy in %s: %s, %s.", r.NodeID, best.Dir,
		command.Count(int64(best.Image.TopicCount()), "topic"), command.Count(int64(len(slices.Collect(best.Image.Brokers()))), "broker"))
	if len(r.Former) > 0 {
		c.say("The former voters %s stop if they come back with their metadata logs, unless they have elected a leader.", command.JoinIDs(slices.Sorted(maps.Keys(r.Former)), ", "))
	}
	c.say(`
What may be lost: every change of the metadata after %s.
  Topics, partitions, configs, ACLs and users return to that state. Logs of later topics are kept, renamed to *-stray.
  A replica that fell behind later can be elected, and records that it lacks are then lost.`, best.Written.UTC().Format(time.RFC3339))
	if n := len(r.Strays); n > 0 {
		c.say("  This node has %s that the copy does not give it, so a newer copy may exist:\n    %s", command.Count(int64(n), "log"), strings.Join(r.Strays[:min(n, straysShown)], "\n    "))
	}
}
