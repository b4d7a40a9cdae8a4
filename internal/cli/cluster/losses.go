package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const lossesAbout = `Lists the acknowledged records that the cluster has lost, or may have lost, with their partitions, offsets and causes.
A loss stays a finding, also across restarts, until --acknowledge says that you have seen it. That changes no records.
It applies to the losses that it lists: those with the given ids, or all.
--all also lists the records that a replica has set aside without a stored loss. That needs Alter on the cluster.
Exit code: 0 done, 1 failed, 2 usage error.`

const lossesExample = `  quire cluster losses
  quire cluster losses --acknowledge`

// Losses is `quire cluster losses`.
func Losses(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "losses [ID]... [--acknowledge] [--all] [--json]",
		Short:   "list the records that were lost, and acknowledge that",
		Long:    lossesAbout,
		Example: lossesExample,
		Args:    cobra.ArbitraryArgs,
	}
	c := &clusterCommand{Command: cmd, env: env, connection: connect.FlagsWithStepTimeout(cmd)}
	acknowledge := cmd.Flags().Bool("acknowledge", false, "end the findings and alerts of the listed losses")
	all := cmd.Flags().Bool("all", false, "also list the losses that were acknowledged, and all records that were set aside")
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(_ *cobra.Command, ids []string) error {
		return c.run(func(ctx context.Context) error {
			var report admin.LossReport
			if err := c.get(ctx, "/losses", nil, &report); err != nil {
				return err
			}
			stored := storedIDs(report.Losses)
			incidents := metadata.Incidents(report.Losses)
			if *all || slices.ContainsFunc(ids, func(id string) bool { return !stored[id] }) {
				incidents = c.withSetAside(ctx, report.Losses)
			}
			losses, err := selectLosses(incidents, ids, *all)
			if err != nil {
				return err
			}
			if *acknowledge {
				if err := c.acknowledgeLosses(ctx, losses); err != nil {
					return err
				}
			}
			if *asJSON {
				return json.NewEncoder(env.Stdout).Encode(lossesAsJSON(losses, stored))
			}
			c.showLosses(losses, stored)
			return nil
		})
	}
	return cmd
}

func storedIDs(losses []metadata.StoredLoss) map[string]bool {
	ids := map[string]bool{}
	for _, l := range losses {
		ids[l.ID] = true
	}
	return ids
}

func lossesAsJSON(losses []metadata.Incident, stored map[string]bool) map[string][]metadata.Incident {
	lists := map[string][]metadata.Incident{"losses": {}}
	for _, l := range losses {
		list := "set_aside"
		if stored[l.ID] {
			list = "losses"
		}
		lists[list] = append(lists[list], l)
	}
	return lists
}

// withSetAside returns the stored losses, with what the brokers have set aside. It asks each broker, and needs Alter on the cluster.
func (c *clusterCommand) withSetAside(ctx context.Context, stored []metadata.StoredLoss) []metadata.Incident {
	var inventory *backup.Inventory
	direct, closePool, err := c.admin.Direct()
	if err == nil {
		defer closePool()
		inventory, err = backup.TakeInventory(ctx, &backup.Cluster{Direct: direct}, c.admin.APITimeout/2)
	}
	if err != nil {
		fmt.Fprintln(c.env.Stderr, "The records that were set aside are not listed:", command.Printable(err.Error()))
		return metadata.Incidents(stored)
	}
	c.warnOfUnsearched(inventory)
	return inventory.Incidents(stored)
}

func (c *clusterCommand) warnOfUnsearched(inventory *backup.Inventory) {
	for _, broker := range slices.Sorted(maps.Keys(inventory.Unsearched)) {
		cause := command.Printable(inventory.Unsearched[broker].Error())
		fmt.Fprintf(c.env.Stderr, "Broker %d has not listed all that it has set aside: %s\n", broker, cause)
	}
}

// selectLosses returns the losses with the ids. Without ids it returns those that are not acknowledged, or all.
func selectLosses(losses []metadata.Incident, ids []string, all bool) ([]metadata.Incident, error) {
	for _, id := range ids {
		if !slices.ContainsFunc(losses, func(l metadata.Incident) bool { return l.HasID(id) }) {
			return nil, fmt.Errorf("no loss has the id %q; quire cluster losses --all lists them", id)
		}
	}
	return slices.DeleteFunc(slices.Clone(losses), func(l metadata.Incident) bool {
		if len(ids) > 0 {
			return !slices.ContainsFunc(ids, l.HasID)
		}
		return l.Acknowledged && !all
	}), nil
}

func (c *clusterCommand) acknowledgeLosses(ctx context.Context, losses []metadata.Incident) error {
	var changes []manage.StateChange
	for i, l := range losses {
		for n, report := range l.Reports {
			if !report.Acknowledged {
				changes = append(changes, manage.AcknowledgeLoss(report.ID))
				l.Reports[n].Acknowledged = true
			}
		}
		losses[i].Acknowledged = true
	}
	if len(changes) == 0 {
		return nil
	}
	return c.change(ctx, changes...)
}

func (c *clusterCommand) showLosses(losses []metadata.Incident, stored map[string]bool) {
	if len(losses) == 0 {
		c.say("No loss of records waits to be acknowledged.")
		return
	}
	var rows [][]string
	waiting := false
	for _, l := range losses {
		partition, offsets, loss, state := "-", "unknown", "possible", "acknowledged"
		if l.Topic != "" {
			partition = fmt.Sprintf("%s-%d", l.Topic, l.Partition)
		}
		if known := findings.LostOffsets(l.Loss); known != "" {
			offsets = known
		}
		if l.Certain {
			loss = "certain"
		}
		if !l.Acknowledged {
			state, waiting = "new", true
		}
		if !stored[l.ID] {
			state = "set-aside"
		}
		if l.SetAside.MaybeInFlight {
			loss = "unlikely"
		}
		found := time.UnixMilli(l.TimeMs).UTC().Format(time.RFC3339)
		rows = append(rows, []string{l.ID, found, partition, offsets, loss, state, describeCause(l)})
	}
	command.WriteTable(c.env.Stdout, []string{"ID", "FOUND", "PARTITION", "OFFSETS", "LOSS", "STATE", "CAUSE"}, rows)
	if waiting {
		c.say("\nquire cluster restore-loss ID writes the records again, if a replica has set them aside or a backup has them.")
		c.say("Once you have dealt with them, run quire cluster losses --acknowledge.")
	}
}

// describeCause also gives the possible offsets beside the certain ones, and says where records were set aside.
func describeCause(l metadata.Incident) string {
	text := fmt.Sprintf("%s: %s", l.Cause, l.Detail)
	if l.FirstOffset() < l.From {
		text += fmt.Sprintf("; other records from offset %d on may be lost too", l.FirstOffset())
	} else if l.PossibleFrom != nil {
		text += "; later records may be lost too"
	}
	for _, kept := range l.Copies() {
		text += fmt.Sprintf("; broker %d set the offsets %s aside in %s",
			kept.SetAside.Broker, findings.LostOffsets(kept.Loss), command.Printable(kept.SetAside.Directory))
	}
	return text
}
