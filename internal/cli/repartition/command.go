package repartition

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record/partitioner"
)

const about = `Creates TARGET with N partitions, and copies the committed records of SOURCE so that each key keeps its order. A later run
continues, and stops an earlier one. When the producers and consumers of SOURCE have stopped, --finish copies the rest, sets
the offsets of its groups in TARGET, and gives TARGET its configs. After that, a run exits with 1 if more records have
arrived. TARGET gets the ACLs of SOURCE before its first record. SOURCE is never changed. The cluster may run Apache Kafka.`

const example = `  quire topic repartition orders orders-v2 --partitions 12 --follow
  quire topic repartition orders orders-v2 --finish`

// Command is `quire topic repartition`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "repartition SOURCE TARGET --partitions N [--follow | --finish] [--dry-run] [--yes]",
		Short:             "copy a topic to one with another number of partitions, in key order",
		Long:              about,
		Example:           example,
		Args:              command.Args(2, 2, "a source and a target topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics, connect.CompleteTopics),
	}
	o := options{Configs: map[string]string{}}
	connection, yes := connect.FlagsWithStepTimeout(c), command.YesFlag(c)
	c.Flags().IntVarP(&o.Partitions, "partitions", "p", 0, "the target has `N` partitions; only the first run needs it")
	c.Flags().StringVar(&o.Partitioner, "partitioner", "", "the producers' `HASH`: "+partitionerNames()+" (default: detected)")
	c.Flags().BoolVar(&o.MergeByTime, "merge-by-time", false,
		"accept keys that are in several partitions, and order their records by timestamp")
	c.Flags().BoolVarP(&o.Follow, "follow", "f", false, "keep copying until interrupted, or until another run takes over")
	c.Flags().BoolVar(&o.Finish, "finish", false, "copy the rest, move the groups and set the configs, after asking")
	c.Flags().BoolVar(&o.CopyLate, "copy-late", false, "append the records that arrived after --finish")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "show the partitioner, the progress and the groups, and change nothing")
	c.Flags().BoolVar(&o.NoACLs, "no-acls", false, "do not give the target the ACLs of the source")
	c.Flags().BoolVar(&o.KeepExpired, "keep-expired", false, "with --finish, turn off a retention limit that would delete copied records")
	c.Flags().BoolVar(&o.DropExpired, "drop-expired", false, "with --finish, let retention delete the copied records that are beyond it")
	c.Flags().StringArrayVar(&o.SkipGroups, "skip-group", nil, "with --finish, give this `GROUP` no offsets; may be repeated")
	configs := c.Flags().StringArray("config", nil, "with --finish, replace a config of the source, as `KEY=VALUE`; may be repeated")
	quiet := command.DurationFlag(c.Flags(), "quiet", 5*time.Second,
		"with --finish, the source and its groups must stand still for this `DURATION`")
	command.Offer(c.Flags(), "partitioner", command.SplitList(partitionerNames())...)
	c.RunE = func(_ *cobra.Command, words []string) error {
		o.Source, o.Target, o.Quiet = words[0], words[1], *quiet
		for _, pair := range *configs {
			key, value, ok := strings.Cut(pair, "=")
			o.Configs[key] = value
			if !ok || key == "" {
				return command.Usagef("--config %q: expected KEY=VALUE", pair)
			}
		}
		if err := o.check(c.Flags().Changed); err != nil {
			return command.Usagef("%v", err)
		}
		return connection.Run(func(ctx context.Context, a *client.Admin) error {
			if _, err := connect.Topic(ctx, a, o.Source); err != nil { // suggests a name
				return err
			}
			opts, _, err := a.Properties.ConnectionOptions(client.Unobserved, "quire-repartition")
			if err != nil {
				return err
			}
			deadline.Suspend(ctx) // the job bounds each step
			j, err := newJob(ctx, o, append(opts, kgo.Dialer(a.Dial)), a.APITimeout)
			if err != nil {
				return err
			}
			defer j.close()
			return runJob(ctx, env, j, *yes)
		})
	}
	return c
}

func partitionerNames() string {
	var names []string
	for _, p := range partitioner.All {
		names = append(names, p.Name)
	}
	return strings.Join(names, ", ")
}

func (o *options) check(given func(flag string) bool) error {
	for _, name := range []string{o.Source, o.Target} {
		if isInternal(name) {
			return fmt.Errorf("%s is an internal topic", command.Printable(name))
		} else if err := controller.CheckTopicName(name); err != nil {
			return errors.New(command.Printable(err.Error()))
		}
	}
	switch {
	case o.Source == o.Target:
		return errors.New("the target must be a new topic: a topic cannot be repartitioned in place")
	case controller.CheckTopicName(progressPrefix+o.Target) != nil:
		return fmt.Errorf("the target's name is too long: the progress is kept in a topic whose name is %d characters longer",
			len(progressPrefix))
	case given("partitions") && (o.Partitions < 1 || o.Partitions > math.MaxInt32):
		return errors.New("--partitions must be a number of partitions, at least 1")
	case given("partitioner") && partitioner.Named(o.Partitioner) == nil:
		return errors.New("--partitioner must be one of " + partitionerNames())
	case o.Follow && (o.Finish || o.CopyLate), o.Finish && o.CopyLate:
		return errors.New("give only one of --follow, --finish and --copy-late")
	case o.KeepExpired && o.DropExpired:
		return errors.New("give only one of --keep-expired and --drop-expired")
	case !o.Finish && (given("config") || given("skip-group") || given("quiet") || o.KeepExpired || o.DropExpired):
		return errors.New("--config, --skip-group, --quiet, --keep-expired and --drop-expired need --finish")
	}
	return nil
}

// A statusLine shows the progress on a terminal. It is erased before anything is written through it.
type statusLine struct {
	io.Writer
	terminal io.Writer // nil without one
}

func (s statusLine) show(text string) {
	if s.terminal != nil {
		fmt.Fprint(s.terminal, "\r\x1b[K"+text)
	}
}

func (s statusLine) Write(b []byte) (int, error) {
	s.show("")
	return s.Writer.Write(b)
}

// runJob connects a job to the user.
func runJob(ctx context.Context, env command.Env, j *job, yes bool) error {
	status := statusLine{Writer: env.Stdout}
	if command.IsTerminal(env.Stderr) {
		status.terminal = env.Stderr
	}
	j.out, j.warnings = status, statusLine{env.Stderr, status.terminal}
	j.progress = func(copied, left int64) {
		status.show(fmt.Sprintf("%s copied, %s to go", count(copied, "record"), count(left, "offset")))
	}
	j.confirm = func(ctx context.Context, question string) error {
		status.show("")
		return command.Confirm(ctx, env, question, yes)
	}
	ctx, end := command.UntilInterrupted(ctx, env)
	err := j.do(ctx)
	status.show("")
	if sig := end(); sig != nil && err != nil {
		fmt.Fprintf(env.Stderr, "Interrupted after %s. Run the command again to continue.\n", count(j.state.Copied, "record"))
		return &command.ExitError{Code: command.SignalCode(sig)}
	}
	if client.IsDenied(err) {
		return fmt.Errorf("%w\nThe command needs Read and DescribeConfigs on %s; Create, Read and Write on %s and %s; DescribeConfigs and AlterConfigs on %[3]s; "+
			"Write on the transactional id %[4]s; and Read on the groups", err, j.Source, j.Target, progressPrefix+j.Target)
	}
	return err
}
