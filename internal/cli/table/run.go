package table

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cli/scrape"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/transfer"
)

const runAbout = `Keeps an Iceberg table for each topic, with one row for each committed record from the oldest on, until it is stopped.
The URL is a directory or s3://BUCKET/PREFIX, with the parameters of a backup's. The cluster may run Apache Kafka.
A table has its own offsets, so the command can be killed and started again anywhere. It applies the topics' erasures.
A PATTERN is a name, or a regular expression for a whole name; repeat the flag or use commas. Internal topics need their names.

A table outlives its topic's retention, and whoever can read the URL can read it. So a new table needs --keep.
A table remembers --keep, --drop, --set and --raw, and later runs need not repeat them.
With --once, the exit code is 0 only if each table has all that its topic had committed at the start.

It needs Read and DescribeConfigs on the topics, and Read on the groups with the prefix quire-table-.`

const runExample = `  quire table run tables --topics orders --keep 30d --once
  quire table run s3://lake/kafka --topics 'orders.*,payments' --keep forever --metrics-listener :9646
  quire table run tables --topics customers --keep 90d --drop email --drop address.street`

type runCommand struct {
	*tableCommand
	options     tables.Options
	registryURL *string
	metrics     *scrape.Flags
	yes, dryRun *bool
}

func run(env command.Env) *cobra.Command {
	c := &runCommand{tableCommand: newCommand(env, &cobra.Command{
		Use:     "run URL --topics PATTERN [--keep DURATION] [--once]",
		Short:   "write the records of topics to their tables",
		Long:    runAbout,
		Example: runExample,
	}, "keep the topics that match this `PATTERN`")}
	o, flags := &c.options, c.Flags()
	flags.Func("keep", "remove a row when it has been in its table for this `DURATION`, such as 30d, or keep it forever",
		func(text string) (err error) {
			o.Keep, err = parseKeep(text)
			return err
		})
	flags.BoolVar(&o.Once, "once", false, "end when the tables have caught up")
	flags.StringArrayVar(&o.Content.Drop, "drop", nil, "leave out `FIELD` of the values; may be repeated")
	flags.StringArrayVar(&o.Content.Set, "set", nil, "replace a field of the values, as `FIELD=VALUE`; may be repeated")
	flags.BoolVar(&o.Content.Raw, "raw", false, "store each value in one column, without decoding it")
	flags.StringSliceVar(&o.Continue, "continue", nil, "let the stopped table of `TOPIC` go on, as its message offers")
	c.registryURL, c.metrics, c.yes = connect.RegistryFlag(flags), scrape.Define(flags, "cluster"), command.YesFlag(c.Command)
	c.dryRun = command.DryRunFlag(c.Command)
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		if err := c.checkFlags(); err != nil {
			return err
		}
		return c.connect(c.run)
	}
	return c.Command
}

func parseKeep(text string) (time.Duration, error) {
	if strings.EqualFold(text, "forever") {
		return tables.Forever, nil
	}
	keep, err := units.ParseDuration(text)
	if err != nil || keep < time.Second {
		return 0, errors.New("expected a duration of at least a second, such as 12h or 365d, or forever")
	}
	return keep, nil
}

func (c *runCommand) checkFlags() error {
	content := c.options.Content
	redaction, err := serde.ParseRedaction(content.Drop, content.Set)
	switch {
	case len(c.patterns) == 0:
		return command.Usagef("expected --topics, with names or patterns such as 'orders.*'")
	case err != nil:
		return command.Usagef("%v", err)
	case content.Raw && redaction != nil:
		return command.Usagef("--drop and --set need decoded values, so they do not go with --raw")
	case c.missingDirectory() != "" && c.options.Keep == 0:
		return command.Usagef("%v", tables.NeedsKeep(c.store))
	}
	for _, topic := range c.options.Continue {
		if !c.chooses(topic) {
			return command.Usagef("--topics does not match --continue %s", command.Printable(topic))
		}
	}
	return c.metrics.Check(c.connection)
}

func (c *runCommand) chooses(topic string) bool {
	isInternal := transfer.IsInternal(topic) || strings.HasPrefix(topic, "__") || topic == metadata.SchemasTopic
	return slices.Contains(c.patterns, topic) || (!isInternal && c.matches(topic))
}

func (c *runCommand) run(ctx context.Context, a *client.Admin, cluster *transfer.Cluster) error {
	o := c.options
	o.Store, o.Cluster, o.Chooses, o.Now = c.store, cluster, c.chooses, time.Now
	o.Confirm = func(question string) error { return command.Confirm(ctx, c.env, question, *c.yes) }
	if *c.dryRun {
		return c.preview(ctx, o)
	}
	registry, err := openRegistry(a, *c.registryURL)
	if err != nil {
		return err
	}
	defer registry.close()
	o.Registry = registry.get
	if dir := c.missingDirectory(); dir != "" {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	w, err := tables.Start(ctx, o)
	if err != nil {
		return blameOptions(err)
	}
	var chosen []string
	for _, p := range w.Progress() {
		chosen = append(chosen, p.Topic)
	}
	if err := c.checkTopics(chosen); err != nil {
		return err
	}
	stop, err := c.metrics.Serve(c.env, collector{w, time.Now()})
	if err != nil {
		return err
	}
	defer stop()
	c.runWithProgress(ctx, w)
	if o.Once {
		return c.report(w)
	}
	c.say("Stopped. Run the command again to continue.")
	return nil
}

func blameOptions(err error) error {
	if errors.As(err, new(*tables.OptionError)) {
		return command.Usagef("%v", err)
	}
	return err
}

// checkTopics fails for a pattern that matches neither a topic nor a table, unless the command can wait for one.
func (c *runCommand) checkTopics(chosen []string) error {
	err := c.checkPatterns(chosen, "topic that you may describe")
	if err != nil && !c.options.Once {
		fmt.Fprintf(c.env.Stderr, "Warning: %v yet.\n", err)
		return nil
	}
	return err
}

// A registrySource has the registry that is configured, or else looks for the cluster's own when a record first needs one.
type registrySource struct {
	configured *serde.Registry
	builtIn    *builtin.Registry
	noneUntil  atomic.Int64 // in seconds; each search makes Apache Kafka log an error
}

func openRegistry(a *client.Admin, url string) (*registrySource, error) {
	configured, err := connect.OpenRegistry(a.Properties, url)
	return &registrySource{configured: configured, builtIn: builtin.NewRegistry(a)}, err
}

func (r *registrySource) get(ctx context.Context) (*serde.Registry, error) {
	if r.configured != nil || time.Now().Unix() < r.noneUntil.Load() {
		return r.configured, nil
	}
	err := r.builtIn.Find(ctx)
	if err == builtin.ErrNoRegistry { // it is wrapped if a broker has not answered
		r.noneUntil.Store(time.Now().Add(5 * time.Minute).Unix())
		return nil, nil
	}
	return r.builtIn.Registry, err
}

func (r *registrySource) close() {
	r.configured.Close()
	r.builtIn.Close()
}
