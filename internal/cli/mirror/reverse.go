package mirror

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/transfer"
)

const reverseAbout = `Makes the old main cluster the standby, after a promotion or a failover between two Quire clusters.
--from is the new main cluster, and --bootstrap-server the old one, whose topics first become read-only.
A topic that has no records of its own becomes a copy as it is. Any other is deleted, to be copied anew,
once its late records are saved: those that are committed, and that only the old main cluster has.
--restore adds their schemas to the new main cluster, and writes them to the end of their partitions, as quire cluster restore-loss does.
It leaves out records that were erased or replaced, or that an idempotent producer has retried. One that an application has sent
again is then there twice. --export writes the records that are not restored, or would expire sooner, to DIR/TOPIC.jsonl,
which quire produce --json reads. In the home cluster, the topics keep their own configs; see quire mirror home.
A mirror with the same addresses then copies the topics. It may run already. After a crash, run the command again.`

// Reverse is `quire mirror reverse`.
func Reverse(env command.Env, marshal Marshal) *cobra.Command {
	c := newOpenCommand(env, &cobra.Command{
		Use:     "reverse --from SOURCE (TOPIC... | --all) [--restore] [--export DIR] [--dry-run] [--yes] [--timeout DURATION]",
		Short:   "make the old main cluster the standby",
		Long:    reverseAbout,
		Example: "  quire mirror reverse --from standby:9092 --bootstrap-server main:9092 --all --restore",
	})
	c.source = connect.SourceFlags(c.Flags())
	readChoice, files := c.choiceFlag(), &exportDir{marshal: marshal}
	c.Flags().StringVar(&files.path, "export", "", "write the records that only the old main cluster has into this `DIR`")
	restores := c.Flags().Bool("restore", false, "write those records and their schemas to the new main cluster")
	c.RunE = func(_ *cobra.Command, topics []string) error {
		choice, err := readChoice(topics)
		if err := cmp.Or(c.needSource(), c.check(topics), err); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			r, err := switching.NewReversal(ctx, source, target, choice)
			if err != nil {
				return err
			}
			c.showReversal(r, *restores)
			if *restores {
				r.Restore = c.restorer(source)
			} else if len(r.Diverged) > 0 && files.path == "" {
				c.warn([]string{"Without --restore or --export DIR, the command stops at the first topic that has records of its own."})
			}
			if names := r.NeedsExport(); len(names) > 0 && files.path == "" {
				return fmt.Errorf("nothing was changed, because records of these topics would be lost without --export DIR: %s",
					units.Some(names))
			}
			changed := len(r.Equal) + len(r.Diverged) + len(r.Alone)
			if *c.dryRun {
				return nil
			}
			question := fmt.Sprintf("Close %s in the cluster at %s, and replace any that has diverged?",
				count(changed, "topic"), target.Seeds[0])
			if err := command.Confirm(ctx, env, question, *c.yes || changed == 0); err != nil {
				return err
			}
			return c.carryOut(ctx, func(ctx context.Context) error { return c.reverse(ctx, r, source, target, files) })
		})
	}
	return c.Command
}

func (c *openCommand) reverse(ctx context.Context, r *switching.Reversal, source, target *transfer.Cluster, files *exportDir) error {
	r.Waiting = c.showWaiting()
	result, err := r.Run(ctx, files.export)
	c.showReversed(result)
	if err == nil && !r.Running {
		c.say("Next, start quire mirror run --from %s --bootstrap-server %s.", source.Seeds[0], target.Seeds[0])
	}
	return err
}

// reverseAfterPromotion makes the source of a promotion the standby.
func (c *openCommand) reverseAfterPromotion(ctx context.Context, source, target *transfer.Cluster, choice mirror.Choice) error {
	r, err := switching.NewReversal(ctx, target, source, choice)
	switch {
	case err != nil:
		return err
	case len(r.Diverged) > 0:
		return fmt.Errorf("the topics are open, but these have diverged, so run quire mirror reverse: %s", units.Some(r.Diverged))
	case len(r.Equal) == 0:
		c.say("Nothing is left to do: %s is the main cluster, and %s its standby.", target.Seeds[0], source.Seeds[0])
		return nil
	}
	c.showReversal(r, false)
	if *c.dryRun {
		return nil
	}
	return c.reverse(ctx, r, target, source, &exportDir{})
}

// restorer writes late records to the new main cluster. After a transient error, a reversal restores all partitions of the topic again,
// so a partition is reported a second time only if its counts have changed.
func (c *openCommand) restorer(successor *transfer.Cluster) switching.Restorer {
	tails, shown := backup.NewTailRestorer(successor), map[client.TopicPartition]lostrecords.Counts{}
	return func(ctx context.Context, t transfer.Tail) (complete bool, _ error) {
		result, err := tails.Restore(ctx, t)
		if err != nil {
			return false, err
		}
		if counts, ok := shown[t.Log.TopicPartition]; !ok || counts != result.Counts {
			shown[t.Log.TopicPartition] = result.Counts
			c.showRestored(t.Log, result.Counts)
		}
		return result.CoversTail(t)
	}
}

func (c *openCommand) showRestored(log transfer.Log, counts lostrecords.Counts) {
	c.say("Wrote %s to the end of %s.", command.Count(counts[lostrecords.Restored], "late record"), log)
	for disposition, n := range counts {
		if reason := lostrecords.Disposition(disposition).Reason(); reason != "" && n > 0 {
			c.say("Left out %s %s.", command.Count(n, "record"), reason)
		}
	}
}

func (c *openCommand) showReversal(r *switching.Reversal, restores bool) {
	list := func(title string, names []string) {
		if len(names) > 0 {
			c.say("%s: %s.", title, units.Some(names))
		}
	}
	list("Already copies", r.Done)
	list("To become copies as they are", r.Equal)
	saved := "exported"
	if restores {
		saved = "restored"
	}
	if len(r.Diverged) > 0 {
		c.say("Diverged, to be %s, deleted and copied anew: %s.", saved, strings.Join(r.Diverged, ", "))
	}
	list("Only in the old main cluster, to be kept read-only", r.Alone)
	c.warn(r.Warnings)
}

func (c *openCommand) showReversed(result switching.ReversalResult) {
	if result.Closed {
		c.say("The topics are read-only. Turned into copies: %s.", count(len(result.Turned), "topic"))
	}
	for _, e := range result.Deleted {
		switch {
		case e.Restored:
			c.say("Deleted %s, after restoring its late records.", e.Topic)
		case e.Records == 0:
			c.say("Deleted %s, which had no committed records of its own.", e.Topic)
		default:
			c.say("Deleted %s, after exporting %s to %s.", e.Topic, command.Count(e.Records, "record"), e.Where)
		}
		if e.Original != "" {
			c.say("Its records as they were written are in %s. Do not produce those: they would replace schemas.", e.Original)
		}
		if e.Older != "" {
			c.say("Its earlier records, which the new main cluster has deleted or will delete sooner, are in %s.", e.Older)
		}
	}
}
