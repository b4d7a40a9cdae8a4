package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const lossesAbout = `Lists the acknowledged records that the cluster has lost, or may have lost, with their partitions, offsets and causes.
A loss stays a finding, also across restarts, until --acknowledge says that you have seen it. That changes no records.
It applies to the losses that it lists: those with the given ids, or all.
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
	c := &clusterCommand{Command: cmd, env: env, connection: connect.FlagsWithTimeout(cmd)}
	acknowledge := cmd.Flags().Bool("acknowledge", false, "end the findings and alerts of the listed losses")
	all := cmd.Flags().Bool("all", false, "also list the losses that were acknowledged")
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(_ *cobra.Command, ids []string) error {
		return c.run(func(ctx context.Context) error {
			var report admin.LossReport
			if err := c.get(ctx, "/losses", nil, &report); err != nil {
				return err
			}
			losses, err := selectLosses(metadata.Incidents(report.Losses), ids, *all)
			if err != nil {
				return err
			}
			if *acknowledge {
				if err := c.acknowledgeLosses(ctx, losses); err != nil {
					return err
				}
			}
			if *asJSON {
				return json.NewEncoder(env.Stdout).Encode(map[string]any{"losses": losses})
			}
			c.showLosses(losses)
			return nil
		})
	}
	return cmd
}

// selectLosses returns the losses with the ids. Without ids it returns those that are not acknowledged, or all.
func selectLosses(losses []metadata.Incident, ids []string, all bool) ([]metadata.Incident, error) {
	for _, id := range ids {
		if !slices.ContainsFunc(losses, func(l metadata.Incident) bool { return l.HasID(id) }) {
			return nil, fmt.Errorf("no loss has the id %q; quire cluster losses --all lists them", id)
		}
	}
	return slices.DeleteFunc(losses, func(l metadata.Incident) bool {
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

func (c *clusterCommand) showLosses(losses []metadata.Incident) {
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
