package mirror

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

const reverseAbout = `Makes the old main cluster the standby, after a promotion or a failover between two Quire clusters.
--from is the new main cluster, and --bootstrap-server the old one, whose topics first become read-only.
A topic that has no records of its own becomes a copy as it is. For any other, the committed records that only the old
main cluster has are written to DIR/TOPIC.jsonl, which quire produce --json reads. That topic is then deleted, to be copied anew.
Afterwards, start quire mirror run with the same addresses. After a crash, run it again.`

// Reverse is `quire mirror reverse`.
func Reverse(env command.Env, marshal Marshal) *cobra.Command {
	c := newOpenCommand(env, &cobra.Command{
		Use:     "reverse --from SOURCE (TOPIC... | --all) [--export DIR] [--dry-run] [--yes] [--timeout DURATION]",
		Short:   "make the old main cluster the standby",
		Long:    reverseAbout,
		Example: "  quire mirror reverse --from standby:9092 --bootstrap-server main:9092 --all --export late",
	})
	c.source = connect.SourceFlags(c.Flags())
	readChoice, files := c.choiceFlag(), &exportDir{marshal: marshal}
	c.Flags().StringVar(&files.path, "export", "", "write the records that only the old main cluster has into this `DIR`")
	c.RunE = func(_ *cobra.Command, topics []string) error {
		choice, err := readChoice(topics)
		if err := cmp.Or(c.needSource(), c.check(topics), err); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			r, err := mirror.NewReversal(ctx, source, target, choice)
			if err != nil {
				return err
			}
			c.showReversal(r)
			if len(r.Diverged) > 0 && files.path == "" {
				c.warn([]string{"Without --export DIR, the command stops at the first topic that has records of its own."})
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
			r.Waiting = c.showWaiting()
			return c.carryOut(ctx, func(ctx context.Context) error {
				result, err := r.Run(ctx, files.export)
				c.showReversed(result)
				if err == nil {
					c.say("Next, start quire mirror run with the same addresses as this command.")
				}
				return err
			})
		})
	}
	return c.Command
}

func (c *openCommand) showReversal(r *mirror.Reversal) {
	list := func(title string, names []string) {
		if len(names) > 0 {
			c.say("%s: %s.", title, units.Some(names))
		}
	}
	list("Already copies", r.Done)
	list("To become copies as they are", r.Equal)
	if len(r.Diverged) > 0 {
		c.say("Diverged, to be exported, deleted and copied anew: %s.", strings.Join(r.Diverged, ", "))
	}
	list("Only in the old main cluster, to be kept read-only", r.Alone)
	c.warn(r.Warnings)
}

func (c *openCommand) showReversed(result mirror.ReversalResult) {
	if result.Closed {
		c.say("The topics are read-only. Turned into copies: %s.", count(len(result.Turned), "topic"))
	}
	for _, e := range result.Deleted {
		if e.Records == 0 {
			c.say("Deleted %s, which had no committed records of its own.", e.Topic)
		} else {
			c.say("Deleted %s, after exporting %s to %s.", e.Topic, command.Count(e.Records, "record"), e.Where)
		}
		if e.Older != "" {
			c.say("Its records that the new main cluster has already deleted are in %s.", e.Older)
		}
	}
}
