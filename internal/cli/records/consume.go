package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const consumeAbout = `Prints the values of the committed records of one or more topics, up to their present end.
Each partition keeps its order. A terminal is shown control characters as escapes.

` + positionsAbout + `
--from end implies --follow. With --group it continues at the group's offsets, commits what it printed, and follows; --from then
only says where partitions without a committed offset begin.

A key or a value that names a schema is printed as JSON, by the cluster's schema registry or the configured one. On a terminal,
or with a configured registry, so are Protobuf, MessagePack, numbers and internal topics. Otherwise it prints the bytes as they
are, unless --format is given. --format raw and --key-format raw always print the bytes.

A record must pass all filters that are given. A key or a value that is not text is also tested in its decoded form.
When it follows, the command waits for records without a limit, unless --timeout is given.`

const consumeExample = `  quire consume orders
  quire consume orders --from 1h --show time,key,value
  quire consume orders payments --key user-42 --show topic,value
  quire consume orders --from -10 --follow --json
  quire consume orders --csv --fields id,customer.name,total >orders.csv
  quire consume orders --where 'total > 20' --header source=shop`

// A consuming is one run of `quire consume`.
type consuming struct {
	reader  reader
	printer printer
	notes   io.Writer // explains an empty result; discards it unless a person reads it
}

// Consume is `quire consume`.
func Consume(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "consume TOPIC...",
		Short:             "print the records of topics",
		Long:              consumeAbout,
		Example:           consumeExample,
		Args:              command.Args(1, -1, "a topic"),
		ValidArgsFunction: connect.CompleteTopics,
	}
	conn, job := connect.FlagsWithStepTimeout(c), &consuming{reader: reader{selection: &selection{}}, notes: io.Discard}
	r := &job.reader
	r.define(c.Flags())
	c.Flags().BoolVarP(&r.follow, "follow", "f", false, "wait for new records")
	c.Flags().StringVarP(&r.group, "group", "g", "", "read as a member of `GROUP`")
	c.Flags().BoolVar(&r.uncommitted, "uncommitted", false, "include the records of open and aborted transactions")
	job.printer.define(c.Flags())
	c.RunE = func(_ *cobra.Command, topics []string) error {
		if err := r.check(c.Flags()); err != nil {
			return err
		}
		if err := job.printer.check(c.Flags()); err != nil {
			return err
		}
		r.topics = slices.Compact(slices.Sorted(slices.Values(topics)))
		r.namesTopics = len(r.topics) > 1
		r.follow = r.follow || r.group != "" || r.from == position{kind: fromEnd}
		fromOffset := r.from.kind != atTime && r.from.n != 0
		switch {
		case c.Flags().Changed("group") && r.group == "":
			return command.Usagef("--group is empty")
		case r.follow && c.Flags().Changed("until"):
			return command.Usagef("--until does not go with --follow, --group or --from end")
		case r.follow && job.printer.printsAtEnd():
			return command.Usagef("--csv needs --fields with --follow, --group or --from end, because the header comes first")
		case r.group != "" && (r.partitions != nil || fromOffset):
			return command.Usagef("a group chooses its partitions and offsets; quire group reset moves it")
		}
		if env.Terminal || command.IsTerminal(env.Stderr) {
			job.notes = env.Stderr
		}
		var timeoutGiven bool
		if r.timeout, timeoutGiven = conn.Timeout(); r.follow && !timeoutGiven {
			r.timeout = math.MaxInt64
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			r.admin = a
			return job.run(ctx, env)
		})
	}
	return c
}

func (c *consuming) run(ctx context.Context, env command.Env) error {
	r := &c.reader
	if err := c.locateAll(ctx, env); err != nil {
		return err
	}
	if err := r.decoder.open(env, r.admin); err != nil {
		return err
	}
	defer r.decoder.close()
	if err := c.printer.open(env.Stdout, &r.decoder); err != nil {
		return err
	}
	if c.explainEmpty() {
		return c.printer.finish(env.Stderr)
	}
	if err := r.open(); err != nil {
		return err
	}
	deadline.Suspend(ctx) // the reader bounds the wait for each record
	ctx, end := command.UntilInterrupted(ctx, env)
	err := cmp.Or(r.readInto(ctx, &c.printer), c.printer.finish(env.Stderr))
	if oserror.BrokenPipe(err) { // as after `| head`
		err = nil
	}
	r.hint()
	if err == nil && r.taken == 0 && !r.follow {
		fmt.Fprintf(c.notes, "0 records, of %d that were read.\n", r.read)
	}
	err = errors.Join(err, r.close())
	if sig := end(); sig != nil && err == nil {
		return &command.ExitError{Code: command.SignalCode(sig)}
	}
	return err
}

// locateAll checks that the topics exist. Outside a group, it also finds what to read of each.
func (c *consuming) locateAll(ctx context.Context, env command.Env) error {
	r := &c.reader
	r.extents = map[string]*extent{}
	for _, topic := range r.topics {
		t, err := connect.Topic(ctx, r.admin, topic)
		if err != nil {
			return err
		}
		if r.group != "" {
			continue
		}
		if r.extents[topic], err = r.locate(ctx, r.admin, t, env.Stderr); err != nil {
			return err
		}
		if beyond := r.extents[topic].beyondEnd(true); r.follow && beyond != "" {
			fmt.Fprintf(c.notes, "Following%s from the end: %s.\n", r.ofTopic(" ", topic), beyond)
		}
		deadline.Renew(ctx)
	}
	return nil
}

// explainEmpty reports whether there is nothing to read, and if so says why.
func (c *consuming) explainEmpty() bool {
	r := &c.reader
	if r.follow || slices.ContainsFunc(r.topics, func(topic string) bool { return len(r.extents[topic].unread()) > 0 }) {
		return false
	}
	for _, topic := range r.topics {
		fmt.Fprintf(c.notes, "0 records%s: %s.\n", r.ofTopic(" in ", topic), r.extents[topic].whyEmpty())
	}
	return true
}
