package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cli/scrape"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/transfer"
)

const runAbout = `Copies topics from another cluster until it is stopped, with their offsets, timestamps and transactions.
The source may run Apache Kafka. The copies can be read, and refuse producers until they are promoted.
It follows new topics and partitions, topic configs, group offsets, ACLs and schemas.
All its state is in the target, so it can be killed and started again anywhere. Only one mirror can run into a cluster.
If the source is the target's standby, it waits for quire mirror reverse. For that, the mirror in the other direction must run.
A PATTERN is a regular expression for a whole name; repeat the flag or use commas.

At the source it needs Read and DescribeConfigs on the topics, and Describe on the groups and the cluster.
In the target it needs Read, Alter and AlterConfigs on the topics, Read on the groups and on __quire_mirror,
and Create, Alter and AlterConfigs on the cluster.`

const runExample = `  quire mirror run --from kafka:9092 --bootstrap-server quire:9092
  quire mirror run --from production --topic 'orders.*' --throttle 50MiB --metrics-listener :9640`

// Run is `quire mirror run`.
func Run(env command.Env) *cobra.Command {
	c := &mirrorCommand{env: env, Command: &cobra.Command{
		Use:     "run --from SOURCE [--topic PATTERN]... [--group PATTERN]... [--throttle SIZE]",
		Short:   "copy another cluster continuously",
		Long:    runAbout,
		Example: runExample,
		Args:    command.Args(0, 0, ""),
	}}
	c.target, c.source = connect.FlagsWithStepTimeout(c.Command), connect.SourceFlags(c.Flags())
	var o copying.Options
	patterns := map[string]*[]string{
		"topic": &o.Topics, "exclude-topic": &o.ExcludedTopics, "group": &o.Groups, "exclude-group": &o.ExcludedGroups,
	}
	c.Flags().StringArrayVar(&o.Topics, "topic", nil, "copy only the topics that match this `PATTERN`")
	c.Flags().StringArrayVar(&o.ExcludedTopics, "exclude-topic", nil, "leave out the topics that match this `PATTERN`")
	c.Flags().StringArrayVar(&o.Groups, "group", nil, "copy only the offsets of the groups that match this `PATTERN`")
	c.Flags().StringArrayVar(&o.ExcludedGroups, "exclude-group", nil, "leave out the groups that match this `PATTERN`")
	c.Flags().BoolVar(&o.NoGroups, "no-groups", false, "copy no group offsets")
	c.Flags().BoolVar(&o.NoSecurity, "no-security", false, "copy no ACLs and SCRAM users")
	c.Flags().BoolVar(&o.NoConfigs, "no-configs", false, "read no topic configs, and give the copies the target's defaults")
	c.Flags().BoolVar(&o.NoCommitPause, "no-commit-pause", false, "never pause the source's commits; a failover can then tear transactions")
	c.Flags().Func("retention",
		"keep records for this `DURATION`, or forever, or as the source does with source (default: as the last run)",
		func(text string) (err error) {
			o.Retention, err = parseRetention(text)
			return err
		})
	c.Flags().IntVar(&o.Replicas, "replication-factor", 0,
		"replicas of new copies (default: the source's or the target's, if that is higher)")
	metrics := scrape.Define(c.Flags(), "target")
	throttle := c.throttleFlag()
	c.RunE = func(*cobra.Command, []string) (err error) {
		if err := c.needSource(); err != nil {
			return err
		}
		if o.BytesPerSecond, err = throttle(); err != nil {
			return err
		}
		if err := command.SplitPatterns(patterns); err != nil {
			return err
		}
		if err := o.Check(); err != nil {
			return command.Usagef("%v", err)
		}
		if c.Flags().Changed("replication-factor") && (o.Replicas < 1 || o.Replicas > math.MaxInt16) {
			return command.Usagef("--replication-factor must be from 1 to %d", math.MaxInt16)
		}
		if err := metrics.Check(c.target); err != nil {
			return err
		}
		o.Process = fmt.Sprint("process ", os.Getpid())
		if host, err := os.Hostname(); err == nil {
			o.Process += " on " + host
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			return c.run(ctx, source, target, o, metrics)
		})
	}
	return c.Command
}

func parseRetention(text string) (ms *int64, _ error) {
	switch text {
	case "source":
		return new(int64(0)), nil
	case "forever":
		return new(int64(-1)), nil
	}
	duration, err := units.ParseDuration(text)
	if err != nil || duration < time.Millisecond {
		return nil, errors.New("expected a duration above 0 such as 30d, forever or source")
	}
	return new(duration.Milliseconds()), nil
}

// showChoices names the choices that affect the source, or the records that are kept.
func (c *mirrorCommand) showChoices(m *copying.Mirror) {
	if ms := m.RetentionMs(); ms < 0 {
		c.say("The copies keep their records forever, whatever the source deletes.")
	} else if ms > 0 {
		c.say("The copies keep their records for %s, whatever the source deletes.",
			units.FormatDuration(time.Duration(ms)*time.Millisecond))
	}
	if m.PausesCommits() {
		c.say("If the topics have transactions, all commits at the source pause for four round trips at a time. See --no-commit-pause.")
	}
}

func (c *mirrorCommand) run(ctx context.Context, source, target *transfer.Cluster, o copying.Options, listener *scrape.Flags) error {
	deadline.Suspend(ctx)
	ctx, end := command.UntilInterrupted(ctx, c.env)
	defer end()
	metrics := &collector{}
	stop, err := listener.Serve(c.env, metrics)
	if err != nil {
		return err
	}
	defer stop()
	m, err := copying.Start(ctx, source, target, o)
	if err != nil {
		return err
	}
	metrics.mirror.Store(m)
	c.say("Mirroring from %s into %s.", source.Seeds[0], target.Seeds[0])
	c.showChoices(m)
	c.showProgress(m)
	if err := m.Close(); errors.As(err, new(*copying.SecondError)) {
		return err
	} else if err != nil {
		c.warn([]string{fmt.Sprint("The last progress was not stored: ", err)})
	}
	c.say("Stopped. Topics that are not promoted stay read-only; run the command again to continue.")
	return nil
}
