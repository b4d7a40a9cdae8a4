package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const trimAbout = `Shows what it would delete in each partition, asks, and deletes the records before POSITION. That cannot be undone.
POSITION is an offset, a time such as 2026-01-31T12:00:00Z, an age such as 7d, -N to keep the last N records of each partition,
or end to delete all records. With a time, each partition then starts at its first record that is not older.
-N counts only committed records. It reads them to do so, which needs Read on the topic.`

const trimExample = `  quire topic trim orders --before 2026-01-31
  quire topic trim orders --before 7d --dry-run
  quire topic trim orders --before 1500 --partition 0`

// A trimPlan is what `quire topic trim` deletes.
type trimPlan struct {
	*plan.Trim
	Applied bool `json:"applied"`
}

// Trim is `quire topic trim`.
func Trim(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "trim TOPIC --before POSITION [--dry-run] [--yes]",
		Short:             "delete the records before an offset or a time",
		Long:              trimAbout,
		Example:           trimExample,
		Args:              command.Args(1, 1, "a topic"),
		ValidArgsFunction: command.ByPosition(connect.CompleteTopics),
	}
	conn, yes, dryRun, asJSON := connect.FlagsWithStepTimeout(c), command.YesFlag(c), command.DryRunFlag(c), command.JSONFlag(c)
	text := c.Flags().String("before", "", "delete the records before `POSITION`")
	partitions := c.Flags().Int32SliceP("partition", "p", nil, "trim only partition `N`; may be repeated")
	c.Flags().Lookup("partition").DefValue = "" // the help then shows no default
	c.RunE = func(_ *cobra.Command, words []string) error {
		before, err := parsePosition(*text)
		switch {
		case !c.Flags().Changed("before"):
			return command.Usagef("expected --before with an offset or a time")
		case err != nil:
			return command.Usagef("--before: %v", err)
		case slices.ContainsFunc(*partitions, isNegative):
			return command.Usagef("--partition is negative")
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			p, err := planTrim(ctx, a, words[0], *partitions, before)
			if err != nil {
				return err
			}
			out := env.Stdout
			if *asJSON {
				out = env.Stderr
			}
			p.write(out)
			switch deleted, _ := p.Totals(); {
			case deleted == 0:
				fmt.Fprintln(out, "\nNo record is before that position. Nothing was changed.")
			case *dryRun:
				fmt.Fprintf(out, "\nThis would delete %s. Nothing was changed.\n", p.Amount())
			default:
				if err := p.confirm(ctx, env, a, *yes); err != nil {
					return err
				}
				if err := p.apply(ctx, a); err != nil {
					return err
				}
				fmt.Fprintf(out, "\nDeleted %s of %s.\n", p.Amount(), p.Topic)
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, p)
			}
			return nil
		})
	}
	return c
}

func planTrim(ctx context.Context, a *client.Admin, topic string, only []int32, before position) (*trimPlan, error) {
	t, err := connect.Topic(ctx, a, topic)
	if err != nil {
		return nil, err
	}
	if t.IsInternal {
		return nil, fmt.Errorf("%s is an internal topic, which holds the state of groups or transactions; it cannot be trimmed", topic)
	}
	spans, err := spansOf(ctx, a, t, only, position{}, before, true)
	if err != nil {
		return nil, err
	}
	newStarts := map[int32]int64{}
	for _, p := range slices.Sorted(maps.Keys(spans)) {
		s := spans[p]
		// A timestamp that is read as an offset, or the offset of another partition, must not delete everything.
		if before.kind == atOffset && before.n > s.logEnd {
			return nil, fmt.Errorf("offset %d is beyond the end of partition %d, which is %d%s; "+
				"--partition selects partitions, and --before end deletes all records", before.n, p, s.logEnd, timestampHint(before.n))
		}
		newStarts[p] = s.end
	}
	trim, err := plan.MakeTrim(ctx, a, topic, newStarts)
	return &trimPlan{Trim: trim}, err
}

func (p *trimPlan) confirm(ctx context.Context, env command.Env, a *client.Admin, yes bool) error {
	if yes {
		return nil
	}
	newStarts := map[int32]int64{}
	for _, cut := range p.Partitions {
		newStarts[cut.Partition] = cut.NewStart
	}
	question := fmt.Sprintf("Delete %s of %s from %s?", p.Amount(), p.Topic, a.Address())
	return connect.Confirm(ctx, env, p.Preview(), question, func() (_ *plan.Preview, err error) {
		if p.Trim, err = plan.MakeTrim(ctx, a, p.Topic, newStarts); err != nil {
			return nil, err
		}
		return p.Preview(), nil
	})
}

func (p *trimPlan) write(w io.Writer) {
	var rows [][]string
	for _, r := range p.Partitions {
		var cells []string
		for _, n := range []int64{int64(r.Partition), r.Start, r.NewStart, r.End, r.Deleted} {
			cells = append(cells, command.Cell(&n))
		}
		rows = append(rows, cells)
	}
	command.WriteTable(w, []string{"PARTITION", "START", "NEW-START", "END", "DELETES"}, rows)
}

// apply deletes up to the offsets of the plan, so it keeps records that were written since.
func (p *trimPlan) apply(ctx context.Context, a *client.Admin) error {
	offsets := map[client.TopicPartition]int64{}
	for _, row := range p.Partitions {
		if row.Deleted > 0 {
			offsets[client.TopicPartition{Topic: p.Topic, Partition: row.Partition}] = row.NewStart
		}
	}
	outcomes := a.DeleteRecords(ctx, offsets)
	var failures []error
	for _, row := range p.Partitions {
		err := client.Needs(outcomes[client.TopicPartition{Topic: p.Topic, Partition: row.Partition}].Err, "Delete on topic "+p.Topic)
		switch {
		case err == nil:
			continue
		case client.Is(err, kerr.PolicyViolation) && p.Topic == metadata.SchemasTopic:
			err = errors.New("the topic holds the schemas of the schema registry; quire schema delete removes one")
		case client.Is(err, kerr.PolicyViolation):
			err = errors.New("the topic's cleanup.policy must include delete, and it must not be a mirror; " +
				"quire erase removes single keys, and quire mirror run --retention shortens a mirror")
		case client.MayPass(err) || ctx.Err() != nil:
			err = fmt.Errorf("%w\nIt may have been trimmed; see quire topic describe %s", err, p.Topic)
		}
		failures = append(failures, fmt.Errorf("partition %d: %w", row.Partition, err))
	}
	if len(failures) > 0 {
		return fmt.Errorf("%d of %s failed; %w", len(failures), command.Count(int64(len(offsets)), "partition"), failures[0])
	}
	p.Applied = true
	return nil
}
