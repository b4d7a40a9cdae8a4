package records

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

const copyAbout = `Copies the committed records of SOURCE to TARGET, with their keys, headers and timestamps, and each key's in order.
With --to, TARGET is in another cluster, whose registry gets the records' schemas. A missing TARGET is created like SOURCE, with its ACLs.

The copy ends at the present end of SOURCE. Run the same command again to continue after an interruption, or to copy what has arrived
since. It writes in transactions, so consumers with isolation.level=read_committed see each record once.

--drop and --set change the fields of values that are JSON or have a schema. FIELD is written as in --where, such as customer.email,
and applies to each item of an array. A record whose value cannot be decoded is then never copied. Keys and headers are not changed.

` + positionsAbout

const copyExample = `  quire copy orders orders-replay --from 2026-01-31 --until 2026-02-01
  quire copy orders orders --to staging --drop customer.email --set customer.name=unknown
  quire copy orders refunds --where 'status = refunded'`

// Copy is `quire copy`.
func Copy(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "copy SOURCE TARGET",
		Short:             "copy records to another topic or cluster",
		Long:              copyAbout,
		Example:           copyExample,
		Args:              command.Args(2, 2, "a source and a target topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics, connect.CompleteTopics),
	}
	conn, other := connect.FlagsWithStepTimeout(c), connect.TargetFlags(c.Flags())
	job := &copier{env: env}
	job.define(c.Flags())
	c.RunE = func(_ *cobra.Command, topics []string) error {
		job.source.name, job.target.name = topics[0], topics[1]
		if err := job.check(c.Flags()); err != nil {
			return err
		}
		job.timeout, _ = conn.Timeout()
		return conn.Run(func(ctx context.Context, a *client.Admin) (err error) {
			if job.source.admin, job.target.admin = a, a; !other.Given() {
				return job.run(ctx)
			}
			if job.target.admin, err = other.Admin(ctx); err != nil {
				return err
			}
			defer job.target.admin.Close()
			return job.run(ctx)
		})
	}
	return c
}

// copyOptions are the flags of `quire copy`.
type copyOptions struct {
	selection      selection
	to             destination
	drops, sets    []string
	targetRegistry string

	appends, keepPartitions, anyOrder, noACLs bool

	redaction *serde.Redaction // nil without --drop and --set
	identity  string           // the flags that decide which records are copied, how they change, and where they go
}

// identityFlags tell one copy from another. A run with other values does not continue the copy of an earlier run.
var identityFlags = []string{
	"from", "until", "count", "partition", "key", "header", "key-contains", "value-contains", "where", "ignore-case", "format",
	"key-format", "drop", "set", "partitioner", "keep-partitions",
}

func (c *copier) define(flags *pflag.FlagSet) {
	c.selection.define(flags)
	c.to = destination{stderr: c.env.Stderr, explain: c.explain}
	c.to.define(flags)
	flags.StringArrayVar(&c.drops, "drop", nil, "remove `FIELD` from the values; may be repeated")
	flags.StringArrayVar(&c.sets, "set", nil, "replace a field of the values, as `FIELD=VALUE`; may be repeated")
	flags.StringVar(&c.targetRegistry, "to-schema-registry", "", "the `URL` of the target's schema registry, if it is not the default")
	flags.BoolVar(&c.appends, "append", false, "begin a new copy although TARGET has records")
	flags.BoolVar(&c.keepPartitions, "keep-partitions", false, "write each record to the partition with the number of its own")
	flags.BoolVar(&c.anyOrder, "any-order", false, "accept that a key in several partitions of SOURCE loses its order")
	flags.BoolVar(&c.noACLs, "no-acls", false, "give TARGET no ACLs, and copy even if others can read it than SOURCE")
}

// check returns a usage error.
func (o *copyOptions) check(flags *pflag.FlagSet) (err error) {
	if err := cmp.Or(o.selection.check(flags), o.to.check(flags)); err != nil {
		return err
	}
	if o.redaction, err = serde.ParseRedaction(o.drops, o.sets); err != nil {
		return command.Usagef("--drop and --set: %v", err)
	}
	switch {
	case o.keepPartitions && flags.Changed("partitioner"):
		return command.Usagef("give either --keep-partitions or --partitioner")
	case flags.Changed("to-config") && !flags.Changed("to"):
		return command.Usagef("--to-config needs --to")
	}
	o.selection.hidesValues = o.redaction != nil
	for _, name := range identityFlags {
		if f := flags.Lookup(name); f.Value.String() != f.DefValue && f.Changed {
			o.identity += fmt.Sprintf("%s=%q ", name, f.Value)
		}
	}
	return nil
}
