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

// A partitionTrim is a row of the plan of `quire topic trim`.
type partitionTrim struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"startOffset"`
	NewStart  int64 `json:"newStartOffset"`
	End       int64 `json:"endOffset"`
}

// A trimPlan is what `quire topic trim` deletes.
type trimPlan struct {
	Topic      string          `json:"topic"`
	Partitions []partitionTrim `json:"partitions"`
	Applied    bool            `json:"applied"`

	topicID [16]byte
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
			plan, err := planTrim(ctx, a, words[0], *partitions, before)
			if err != nil {
				return err
			}
			out := env.Stdout
			if *asJSON {
				out = env.Stderr
			}
			plan.write(out)
			switch deleted, _ := plan.totals(); {
			case deleted == 0:
				fmt.Fprintln(out, "\nNo record is before that position. Nothing was changed.")
			case *dryRun:
				fmt.Fprintf(out, "\nThis would delete %s. Nothing was changed.\n", plan.amount())
			default:
				question := fmt.Sprintf("Delete %s of %s from %s?", plan.amount(), plan.Topic, a.Address())
				if err := command.Confirm(ctx, env, question, *yes); err != nil {
					return err
				}
				if err := plan.apply(ctx, a); err != nil {
					return err
				}
				fmt.Fprintf(out, "\nDeleted %s of %s.\n", plan.amount(), plan.Topic)
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, plan)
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
	plan := &trimPlan{Topic: topic, topicID: t.TopicID}
	for _, p := range slices.Sorted(maps.Keys(spans)) {
		s := spans[p]
		// A timestamp that is read as an offset, or the offset of another partition, must not delete everything.
		if before.kind == atOffset && before.n > s.logEnd {
			return nil, fmt.Errorf("offset %d is beyond the end of partition %d, which is %d%s; "+
				"--partition selects partitions, and --before end deletes all records", before.n, p, s.logEnd, timestampHint(before.n))
		}
		plan.Partitions = append(plan.Partitions, partitionTrim{p, s.next, s.end, s.logEnd})
	}
	return plan, nil
}

// totals counts offsets. Compaction and transaction markers make these upper bounds for records.
func (p *trimPlan) totals() (deleted, kept int64) {
	for _, row := range p.Partitions {
		deleted += row.NewStart - row.Start
		kept += row.End - row.NewStart
	}
	return deleted, kept
}

// amount is a phrase such as "up to 3 records".
func (p *trimPlan) amount() string {
	deleted, kept := p.totals()
	if kept == 0 {
		return fmt.Sprintf("all records (up to %d) in %s", deleted, command.Count(int64(len(p.Partitions)), "partition"))
	}
	return "up to " + command.Count(deleted, "record")
}

func (p *trimPlan) write(w io.Writer) {
	var rows [][]string
	for _, r := range p.Partitions {
		var cells []string
		for _, n := range []int64{int64(r.Partition), r.Start, r.NewStart, r.End, r.NewStart - r.Start} {
			cells = append(cells, command.Cell(&n))
		}
		rows = append(rows, cells)
	}
	command.WriteTable(w, []string{"PARTITION", "START", "NEW-START", "END", "DELETES"}, rows)
}

// apply deletes up to the offsets of the plan, so it keeps records that were written since.
func (p *trimPlan) apply(ctx context.Context, a *client.Admin) error {
	t, err := connect.Topic(ctx, a, p.Topic) // the question may have been open for long
	if err != nil {
		return err
	}
	if t.TopicID != p.topicID {
		return fmt.Errorf("topic %s was deleted and created again; nothing was changed", p.Topic)
	}
	offsets := map[client.TopicPartition]int64{}
	for _, row := range p.Partitions {
		if row.NewStart > row.Start {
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
