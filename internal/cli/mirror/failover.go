package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

const failoverAbout = `Opens copies to producers as they are, without the source, and says what may be missing.
Open transactions are aborted. The groups keep the offsets that the mirror set last.
If the source still answers, use quire mirror promote, which loses nothing.
In the former source of a promotion, it opens the named topics again. After a crash, run it again.
A name that is reserved and has no copy is given to the clients.`

// Failover is `quire mirror failover`.
func Failover(env command.Env) *cobra.Command {
	c := newOpenCommand(env, &cobra.Command{
		Use:     "failover (TOPIC... | --all) [--dry-run] [--yes] [--timeout DURATION]",
		Short:   "open copies to producers without their source",
		Long:    failoverAbout,
		Example: "  quire mirror failover --bootstrap-server standby:9092 --all",
	})
	c.RunE = func(_ *cobra.Command, topics []string) error {
		if err := c.check(topics); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, _, target *transfer.Cluster) error {
			f, err := switching.NewFailover(ctx, target, topics)
			if err != nil {
				return err
			}
			c.showFailover(f)
			c.warnOfValidation(ctx, f.Topics)
			if *c.dryRun || len(f.Topics) == 0 {
				return nil
			}
			question := fmt.Sprintf("Open %s in the cluster at %s? This cannot be undone.", count(len(f.Topics), "topic"), target.Seeds[0])
			if err := command.Confirm(ctx, env, question, *c.yes); err != nil {
				return err
			}
			return c.carryOut(ctx, func(ctx context.Context) error {
				result, err := f.Run(ctx)
				if err == nil {
					c.say("Opened %s.", count(len(f.Topics), "topic"))
					c.showMissing(result)
				}
				return err
			})
		})
	}
	return c.Command
}

func (c *openCommand) showFailover(f *switching.Failover) {
	c.showTopics(f.Topics)
	if len(f.Open) > 0 {
		c.say("Already open: %s. Nothing was copied into them since.", units.Some(f.Open))
	}
	var incomplete, moved []string
	var times []time.Time
	for _, t := range f.Topics {
		switch {
		case t.State == string(private.Moved):
			moved = append(moved, t.Topic)
		case t.CompleteUntil.IsZero():
			incomplete = append(incomplete, t.Topic)
		default:
			times = append(times, t.CompleteUntil)
		}
	}
	if len(times) > 0 {
		c.say("Records that the source got after %s may be missing.", formatTime(slices.MinFunc(times, time.Time.Compare)))
	}
	if len(incomplete) > 0 {
		c.say("The first copy was not complete, so records of any age may be missing in: %s.", units.Some(incomplete))
	}
	if len(moved) > 0 {
		c.say("What the other cluster has got since the promotion is missing in: %s.", units.Some(moved))
	}
	c.warn(f.TargetWarnings)
	if *c.dryRun {
		c.showConsistency(f.Expected)
	}
	if slices.ContainsFunc(f.Topics, func(t mirror.TopicStatus) bool { return t.LagRecords != nil }) {
		c.warn([]string{"The source answered the mirror a moment ago. If it still does, quire mirror promote loses nothing."})
	}
}

func (c *openCommand) showMissing(result switching.FailoverResult) {
	if len(result.Topics) == 0 {
		return
	}
	var rows [][]string
	for _, t := range result.Topics {
		var ends []string
		for partition, end := range t.Ends {
			ends = append(ends, fmt.Sprintf("%d:%d", partition, end))
		}
		rows = append(rows, []string{t.Topic, fmt.Sprint(t.Aborted), strings.Join(ends, " ")})
	}
	command.WriteTable(c.env.Stdout, []string{"TOPIC", "ABORTED-TRANSACTIONS", "MISSING-FROM (PARTITION:OFFSET)"}, rows)
	c.showConsistency(result)
	c.say("If the source comes back, keep producers away from it. quire mirror verify then names what is missing, " +
		"and quire mirror reverse closes a Quire source and restores that. " +
		"To end a rehearsal instead, run quire mirror reserve --delete.")
}

func (c *openCommand) showConsistency(result switching.FailoverResult) {
	switch {
	case !result.Transactions:
	case result.Whole:
		c.say("Each transaction is in these topics in full or not at all, and the offsets that the mirror has set match.")
	default:
		c.say("The last transactions may be committed in some partitions only, and groups may read their input again.")
	}
	if result.OffsetsAhead {
		c.say("The group offsets are newer than some topics. An application may skip input whose output is missing.")
	}
}
