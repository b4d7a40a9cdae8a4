package table

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/transfer"
)

const verifyAbout = `Reads all of each table, and checks its checksums. It compares the offset, the timestamp and the key of each row
with the topic, as far as the topic still has the records. It exits with 1 if a record has no row or two, a row has no committed record
or an erased key, a file is damaged, or the table is stopped. It changes nothing, and may run beside quire table run.`

func verify(env command.Env) *cobra.Command {
	c := newCommand(env, &cobra.Command{
		Use:     "verify URL [--topics PATTERN]",
		Short:   "check that each record is exactly one row",
		Long:    verifyAbout,
		Example: "  quire table verify s3://lake/kafka --topics orders",
	}, "check only the tables that match this `PATTERN`")
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		return c.connect(c.verifyAll)
	}
	return c.Command
}

func (c *tableCommand) verifyAll(ctx context.Context, _ *client.Admin, cluster *transfer.Cluster) error {
	names, err := c.chosenTables(ctx)
	if err != nil {
		return err
	}
	failed := 0
	for _, name := range names {
		var verdict tables.Verdict
		snapshot, err := tables.Read(ctx, c.store, name)
		if err == nil {
			verdict, err = snapshot.Verify(ctx, cluster)
		}
		if err != nil {
			verdict.Problems = append(verdict.Problems, err.Error())
		}
		for _, problem := range verdict.Problems {
			c.complain(name, problem)
		}
		if len(verdict.Problems) > 0 {
			failed++
			continue
		}
		c.say("Table %s is intact: %s, of which the topic still has %d. It is %s behind.",
			name, command.Count(verdict.Rows, "row"), verdict.Compared, command.Count(verdict.Lag, "offset"))
	}
	if failed > 0 {
		return fmt.Errorf("%d of %s did not pass", failed, command.Count(int64(len(names)), "table"))
	}
	return nil
}
