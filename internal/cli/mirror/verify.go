package mirror

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/transfer"
)

const verifyAbout = `Reads the copies and their source, and names the first difference in each partition. It exits with 1 if there is any.
A copy may be behind, and either side may lack records that compaction or retention has removed.
A promoted topic is compared up to where it was opened, and later records of the source are a difference.
Without a TOPIC, so is a topic that the mirror has chosen and that has no copy. So is a group whose offset it could not set.
It also names the topic configs, users and ACLs that differ. Those do not change the exit code, since a standby may have its own.`

// Verify is `quire mirror verify`.
func Verify(env command.Env) *cobra.Command {
	c := &mirrorCommand{env: env, Command: &cobra.Command{
		Use:     "verify --from SOURCE [TOPIC... | --all] [--throttle SIZE] [--json]",
		Short:   "compare the copies with their source",
		Long:    verifyAbout,
		Example: "  quire mirror verify --from kafka:9092 --bootstrap-server quire:9092",
		Args:    cobra.ArbitraryArgs,
	}}
	c.target, c.source = connect.FlagsWithStepTimeout(c.Command), connect.SourceFlags(c.Flags())
	all := c.Flags().Bool("all", false, "compare all mirrored topics, as without a TOPIC")
	throttle, asJSON := c.throttleFlag(), command.JSONFlag(c.Command)
	readChoice := c.choiceFlag()
	c.RunE = func(_ *cobra.Command, topics []string) error {
		rate, err := throttle()
		choice, choiceErr := readChoice(topics)
		if err := cmp.Or(c.needSource(), err, choiceErr, checkChoice(topics, *all || len(topics) == 0)); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			deadline.Suspend(ctx) // the clusters bound each step
			var results []comparing.Comparison
			progress := command.NewProgress(env.Stderr)
			collect := func(r comparing.Comparison) {
				results = append(results, r)
				progress.Add(0, "compared "+count(len(results), "partition"))
			}
			o := comparing.VerifyOptions{Choice: choice, BytesPerSecond: rate, Each: collect, Warn: c.warn}
			err := comparing.Verify(ctx, source, target, o)
			progress.Clear()
			if !*asJSON {
				c.showComparisons(results, err == nil)
			} else if err == nil {
				err = command.WriteJSON(env.Stdout, results)
			}
			if err == nil && slices.ContainsFunc(results, func(r comparing.Comparison) bool { return r.Difference != "" }) {
				return command.Exit(1)
			}
			return err
		})
	}
	return c.Command
}

func (c *mirrorCommand) showComparisons(results []comparing.Comparison, complete bool) {
	var equal comparing.Comparison
	differences := 0
	for _, r := range results {
		switch {
		case r.Difference == "":
			equal.Records += r.Records
			equal.Behind += r.Behind
			equal.Expired += r.Expired
			continue
		case r.Partition < 0:
			c.say("%s differs: %s.", r.Topic, r.Difference)
		default:
			c.say("%s-%d differs: %s.", r.Topic, r.Partition, r.Difference)
		}
		differences++
	}
	if !complete {
		return
	}
	c.say("Equal: %d of %s, with %s.", len(results)-differences, count(len(results), "partition"), command.Count(equal.Records, "record"))
	if equal.Behind > 0 {
		c.say("Not copied yet: %s.", command.Count(equal.Behind, "offset"))
	}
	if equal.Expired > 0 {
		c.say("Deleted in the target, and not yet at the source: %s.", command.Count(equal.Expired, "offset"))
	}
}
