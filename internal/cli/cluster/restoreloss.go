package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const restoreLossAbout = `Writes the records of a loss to the end of their partition, with their keys, values, headers and timestamps.
It reads them where a replica has set them aside, in the partition's stray directories, or from a backup.
quire cluster losses lists the ids.

Each record gets the header quire.restored, so the command writes it only once, however often it runs. It leaves out records that
were aborted, erased or deleted, and those that a compacted topic has replaced. Stop the producers of a compacted topic first.
Exit code: 0 done, 1 failed or must be run again, 2 usage error.`

const restoreLossExample = `  quire cluster restore-loss 3f9a1c0b77de
  quire cluster restore-loss 3f9a1c0b77de --from s3://backups/prod`

// RestoreLoss is `quire cluster restore-loss`.
func RestoreLoss(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "restore-loss ID [--from URL [--backup ID]] [--dry-run]",
		Short:   "write lost records to their partition again",
		Long:    restoreLossAbout,
		Example: restoreLossExample,
		Args:    command.Args(1, 1, "the id of a loss"),
	}
	c := &clusterCommand{Command: cmd, env: env, connection: connect.FlagsWithStepTimeout(cmd)}
	from := cmd.Flags().String("from", "", "read the records from the backups at this `URL`")
	backupID := cmd.Flags().String("backup", "", "use the backup with this `ID`, and not the newest from before the loss")
	dryRun := cmd.Flags().Bool("dry-run", false, "count the records, and write nothing")
	cmd.RunE = func(_ *cobra.Command, ids []string) error {
		o := backup.LossOptions{DryRun: *dryRun}
		if cmd.Flags().Changed("from") {
			var err error
			if o.Store, err = backup.Open(*from); err != nil {
				return command.Usagef("--from: %v", err)
			}
			defer o.Store.Close()
		} else if *backupID != "" {
			return command.Usagef("--backup needs --from")
		}
		return c.run(func(ctx context.Context) error { return c.restoreLoss(ctx, ids[0], *backupID, o) })
	}
	return cmd
}

func (c *clusterCommand) restoreLoss(ctx context.Context, id, backupID string, o backup.LossOptions) error {
	var report admin.LossReport
	if err := c.get(ctx, "/losses", nil, &report); err != nil {
		return err
	}
	losses, err := selectLosses(metadata.Incidents(report.Losses), []string{id}, true)
	if err != nil {
		return err
	}
	loss := losses[0]
	deadline.Suspend(ctx) // the cluster bounds each request and each step
	if backupID != "" {
		o.Backup, err = o.Store.Load(ctx, backupID)
	} else if o.Store.Lister != nil {
		o.Backup, err = o.Store.LoadBefore(ctx, time.UnixMilli(loss.TimeMs))
	}
	if err != nil {
		return err
	}
	direct, closePool, err := c.admin.Direct()
	if err != nil {
		return err
	}
	defer closePool()
	result, err := backup.RestoreLoss(ctx, &backup.Cluster{Direct: direct, Patience: c.admin.APITimeout}, loss, o)
	for _, warning := range result.Warnings {
		c.say("%s", command.Printable(warning))
	}
	foundNothing := result.Counts == lostrecords.Counts{} && result.TooLarge == 0
	switch {
	case errors.Is(err, backup.ErrNoCopy):
		return fmt.Errorf("%w: if a replica is down, start it and wait until it is in sync; otherwise name a backup with --from URL",
			backup.ErrNoCopy)
	case err != nil:
		return errors.New(command.PrintableExcept(err.Error(), "\n"))
	case foundNothing && o.Backup == nil:
		c.say("The copies have only transaction markers or erased records.")
	case foundNothing:
		return fmt.Errorf("the backup %s has none of the lost records", o.Backup.ID)
	}
	c.showRestored(loss, result.Counts, o)
	if err := whyRunAgain(loss, result); err != nil {
		return err
	}
	if !o.DryRun && !loss.Acknowledged {
		c.say("To end the alert, run quire cluster losses %s --acknowledge.", loss.ID)
	}
	return nil
}

// whyRunAgain returns an error if a later run can restore more.
func whyRunAgain(loss metadata.Incident, result backup.LossResult) error {
	if result.TooLarge > 0 {
		return fmt.Errorf("left out %s above the size limit, which includes the header %s: "+
			"run quire topic config %s max.message.bytes=%d, and then this command again",
			command.Count(result.TooLarge, "record"), lostrecords.Header, loss.Topic, result.BytesNeeded)
	}
	if n := result.Counts[lostrecords.Unfinished]; n > 0 {
		return fmt.Errorf("left out %s whose transaction is still open in the partition: run this command again once it has ended",
			command.Count(n, "record"))
	}
	return nil
}

var leftOutBecause = [...]string{
	lostrecords.Present:   "that the partition already has",
	lostrecords.Aborted:   "whose transaction was aborted",
	lostrecords.Undecided: "whose transaction has no known outcome",
	lostrecords.Replaced:  "whose key has a newer value",
	lostrecords.Deleted:   "below the log start offset",
}

func (c *clusterCommand) showRestored(loss metadata.Incident, counts lostrecords.Counts, o backup.LossOptions) {
	verb := "Wrote"
	if o.DryRun {
		verb = "Would write"
	}
	c.say("%s %s to the end of %s-%d.", verb, command.Count(counts[lostrecords.Restored], "record"), loss.Topic, loss.Partition)
	for verdict, reason := range leftOutBecause {
		if reason != "" && counts[verdict] > 0 {
			c.say("Left out %s %s.", command.Count(counts[verdict], "record"), reason)
		}
	}
	if o.Backup != nil {
		c.say("The backup %s has no record that was written after %s.", o.Backup.ID, o.Backup.Time.UTC().Format(time.RFC3339))
	}
}
