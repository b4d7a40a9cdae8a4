package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
)

const restoreLossAbout = `Writes the records of a loss to the end of their partition, with their keys, values, headers and timestamps.
It reads them where a replica has set them aside, in the partition's stray directories, or from a backup.
quire cluster losses --all lists the ids. The id of an unlisted loss stands for all that replicas have set aside for it.

Each record gets the header quire.restored, so the command writes it only once, however often it runs. It leaves out records that
were aborted, erased or deleted, and those that a compacted topic has replaced. Stop the producers of a compacted topic first.
If a transaction's outcome is uncertain, it says so, and you choose with --uncertain.
Exit code: 0 all is restored, 1 failed or records may still be missing, 2 usage error.`

const restoreLossExample = `  quire cluster restore-loss 3f9a1c0b77de
  quire cluster restore-loss --all
  quire cluster restore-loss 3f9a1c0b77de --from s3://backups/prod`

// RestoreLoss is `quire cluster restore-loss`.
func RestoreLoss(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "restore-loss ID... | --all [--from URL [--backup ID]] [--uncertain CHOICE] [--dry-run | --print]",
		Short:   "write lost records to their partition again",
		Long:    restoreLossAbout,
		Example: restoreLossExample,
		Args:    cobra.ArbitraryArgs,
	}
	c := &clusterCommand{Command: cmd, env: env, connection: connect.FlagsWithStepTimeout(cmd)}
	from := cmd.Flags().String("from", "", "read the records from the backups at this `URL`")
	backupID := cmd.Flags().String("backup", "", "use the backup with this `ID`, and not the newest from before the loss")
	dryRun := cmd.Flags().Bool("dry-run", false, "count the records, and write nothing")
	printRecords := cmd.Flags().Bool("print", false, "print the records, and write nothing")
	all := cmd.Flags().Bool("all", false, "restore every loss that is not acknowledged")
	uncertain := cmd.Flags().String("uncertain", "", "the `CHOICE` for transactions with an uncertain outcome: infer, restore or skip")
	cmd.RunE = func(_ *cobra.Command, ids []string) error {
		o := backup.LossOptions{DryRun: *dryRun || *printRecords, Uncertain: lostrecords.Choice(*uncertain)}
		if *all == (len(ids) > 0) {
			return command.Usagef("name the id of a loss, or use --all")
		}
		if !slices.Contains([]lostrecords.Choice{"", lostrecords.Infer, lostrecords.Restore, lostrecords.Skip}, o.Uncertain) {
			return command.Usagef("--uncertain must be infer, restore or skip")
		}
		if *printRecords {
			o.Show = c.printRecord
		}
		if cmd.Flags().Changed("from") {
			var err error
			if o.Store, err = backup.Open(*from); err != nil {
				return command.Usagef("--from: %v", err)
			}
			defer o.Store.Close()
		} else if *backupID != "" {
			return command.Usagef("--backup needs --from")
		}
		return c.run(func(ctx context.Context) error { return c.restoreLosses(ctx, ids, *backupID, o) })
	}
	return cmd
}

func (c *clusterCommand) printRecord(r *record.Record) {
	c.say("%s key=%s value=%s", time.UnixMilli(r.Timestamp).UTC().Format(time.RFC3339Nano), quoteOrNull(r.Key), quoteOrNull(r.Value))
}

func quoteOrNull(field []byte) string {
	if field == nil {
		return "null"
	}
	return strconv.Quote(string(field))
}

// A lossRestorer is one run of the command.
type lossRestorer struct {
	*clusterCommand
	cluster   *backup.Cluster
	inventory *backup.Inventory
	options   backup.LossOptions
}

func (c *clusterCommand) restoreLosses(ctx context.Context, ids []string, backupID string, o backup.LossOptions) error {
	var report admin.LossReport
	if err := c.get(ctx, "/losses", nil, &report); err != nil {
		return err
	}
	direct, closePool, err := c.admin.Direct()
	if err != nil {
		return err
	}
	defer closePool()
	r := &lossRestorer{clusterCommand: c, cluster: &backup.Cluster{Direct: direct, Patience: c.admin.APITimeout}, options: o}
	if r.inventory, err = backup.TakeInventory(ctx, r.cluster, c.admin.APITimeout/2); err != nil {
		return err
	}
	all := r.inventory.Incidents(report.Losses)
	losses, err := selectLosses(all, ids, false)
	if err != nil {
		c.warnOfUnsearched(r.inventory)
		return err
	}
	deadline.Suspend(ctx) // the cluster bounds each request and each step
	if backupID != "" {
		if r.options.Backup, err = o.Store.Load(ctx, backupID); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(losses, isUnlisted) {
		err = errors.Join(r.restoreAll(ctx, withUnlisted(losses, all, storedIDs(report.Losses))), r.checkUnlisted())
	} else {
		err = r.restoreAll(ctx, losses)
	}
	if err == nil && !o.DryRun && slices.ContainsFunc(losses, func(l metadata.Incident) bool { return !l.Acknowledged }) {
		c.say("To end the alert, run quire cluster losses %s.", strings.Join(append(ids, "--acknowledge"), " "))
	}
	return err
}

func isUnlisted(l metadata.Incident) bool { return l.Cause == metadata.LossUnlisted }

// withUnlisted replaces an unlisted loss by the incidents with a directory whose report the table of losses lacks.
func withUnlisted(chosen, all []metadata.Incident, stored map[string]bool) []metadata.Incident {
	isChosen := map[string]bool{}
	for _, l := range chosen {
		isChosen[l.ID] = true
	}
	unreported := func(l metadata.StoredLoss) bool { return !stored[l.ID] && !l.SetAside.MaybeInFlight }
	return slices.DeleteFunc(slices.Clone(all), func(l metadata.Incident) bool {
		return isUnlisted(l) || (!isChosen[l.ID] && !slices.ContainsFunc(l.Reports, unreported))
	})
}

// checkUnlisted fails unless every replica has shown what it has. Nothing else names the partitions of an unlisted loss.
func (c *lossRestorer) checkUnlisted() error {
	missing := slices.AppendSeq(c.inventory.OutOfSync(), maps.Keys(c.inventory.Unsearched))
	if len(missing) > 0 {
		return fmt.Errorf("broker %d may have unlisted losses: run this command again once it answers and is in sync", slices.Min(missing))
	}
	return nil
}

// restoreAll goes on after a failure, unless the cluster has stopped answering.
func (c *lossRestorer) restoreAll(ctx context.Context, losses []metadata.Incident) error {
	if len(losses) == 0 {
		c.say("No loss has records to restore.")
	}
	var topics []string
	for _, loss := range losses {
		topics = append(topics, loss.Topic)
	}
	slices.Sort(topics)
	for _, topic := range builtin.WarnOfTopics(ctx, c.env, c.admin, slices.Compact(topics)...) {
		fmt.Fprintf(c.env.Stderr, "Warning: Topic %s validates schemas, so its restore leaves out a record that it refuses.\n", topic)
	}
	failed := 0
	for rest := losses; len(rest) > 0; {
		round := c.nextRound(rest)
		rest = rest[len(round):]
		var fatal error
		pending := scatter.Ask(round, len(round), func(loss metadata.Incident) (restored, error) { return c.restore(ctx, loss) })
		for i, got := range pending.Gather() {
			switch err := c.report(round[i], got.Value, got.Err); {
			case err == nil:
			case len(losses) == 1 || ctx.Err() != nil || got.Value.result.Unavailable:
				fatal = errors.New(command.PrintableExcept(err.Error(), "\n"))
			default:
				failed++
				c.say("The loss %s is not restored in full: %v.", round[i].ID, err)
			}
		}
		if fatal != nil {
			return fatal
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d losses are not restored in full", failed, len(losses))
	}
	return nil
}

// restoresAtOnce is how many partitions share their waits for the replicas.
const restoresAtOnce = 16

// nextRound returns the first losses, as far as they can be restored together. Printed records keep their order.
func (c *lossRestorer) nextRound(losses []metadata.Incident) []metadata.Incident {
	for n := 1; n < len(losses); n++ {
		samePartition := func(l metadata.Incident) bool {
			return l.TopicID == losses[n].TopicID && l.Partition == losses[n].Partition
		}
		if n == restoresAtOnce || c.options.Show != nil || slices.ContainsFunc(losses[:n], samePartition) {
			return losses[:n]
		}
	}
	return losses
}

type restored struct {
	options backup.LossOptions
	result  backup.LossResult
}

func (c *lossRestorer) restore(ctx context.Context, loss metadata.Incident) (_ restored, err error) {
	o := c.options
	if o.Backup == nil && o.Store.Lister != nil {
		if o.Backup, err = o.Store.LoadBefore(ctx, time.UnixMilli(loss.TimeMs)); err != nil {
			return restored{}, err
		}
	}
	result, err := backup.RestoreLoss(ctx, c.cluster, c.inventory, loss, o)
	return restored{o, result}, err
}

// report prints what restore has returned, and fails if records may still be missing.
func (c *lossRestorer) report(loss metadata.Incident, r restored, err error) error {
	o, result := r.options, r.result
	for _, warning := range result.Warnings {
		c.say("%s", command.Printable(warning))
	}
	foundNothing := result.Counts == lostrecords.Counts{} && result.Refused == 0
	switch {
	case errors.Is(err, backup.ErrNoCopy):
		return fmt.Errorf("%w: if a replica is down, start it and wait until it is in sync; otherwise name a backup with --from URL",
			backup.ErrNoCopy)
	case err != nil:
		return err
	case foundNothing && o.Backup == nil:
		c.say("The copies have only transaction markers or erased records.")
	case foundNothing:
		return fmt.Errorf("the backup %s has none of the lost records", o.Backup.ID)
	}
	c.showRestored(loss, result.Counts, o)
	return whyIncomplete(loss, result)
}

// whyIncomplete returns an error if records may still be missing.
func whyIncomplete(loss metadata.Incident, result backup.LossResult) error {
	if result.Refused > 0 {
		return fmt.Errorf("left out %s: %w, and then run this command again", command.Count(result.Refused, "record"), result.Refusal)
	}
	if n := result.Counts[lostrecords.Unfinished]; n > 0 {
		return fmt.Errorf("left out %s because of a transaction that is still open: run this command again once it has ended",
			command.Count(n, "record"))
	}
	if result.AwaitsMarker {
		return errors.New("a transaction has no marker yet: if it is still open, run this command again once it has ended; " +
			"otherwise add --uncertain with restore to write its records, or skip to write none")
	}
	if n := result.Counts; n[lostrecords.Undecided]+n[lostrecords.LikelyCommitted]+n[lostrecords.LikelyAborted] > 0 {
		return errors.New("no marker proves the outcome of a transaction: add --uncertain " +
			"with infer to follow the likely outcomes, restore to write all such records, or skip to write none")
	}
	if len(result.Warnings) > 0 {
		return errors.New("records may still be missing: run this command again when every broker is in sync, or with --from URL")
	}
	return nil
}

func (c *clusterCommand) showRestored(loss metadata.Incident, counts lostrecords.Counts, o backup.LossOptions) {
	verb := "Wrote"
	if o.DryRun {
		verb = "Would write"
	}
	c.say("%s %s to the end of %s-%d.", verb, command.Count(counts[lostrecords.Restored], "record"), loss.Topic, loss.Partition)
	for disposition, n := range counts {
		if reason := lostrecords.Disposition(disposition).Reason(); reason != "" && n > 0 {
			c.say("Left out %s %s.", command.Count(n, "record"), reason)
		}
	}
	if o.Backup != nil {
		c.say("The backup %s has no record that was written after %s.", o.Backup.ID, o.Backup.Time.UTC().Format(time.RFC3339))
	}
}
