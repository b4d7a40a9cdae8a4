package groups

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const groupResetAbout = `Resets a group's offsets while its consumers run.
It prints the plan and asks; without a terminal or --yes it only prints the plan.
Then it removes the members and commits the new offsets. The members rejoin and continue from those offsets;
their stale commits are rejected. As with any reset, consumers may reread or skip records.

The group works on while the command asks. A partition without a change in the plan is then left alone, and so is one that
has passed its new offset by itself.

Some clients, such as aiokafka, commit once more after they are removed. So for the classic protocol the command watches
the offsets until a member has rejoined, for at most half of --timeout. If they change, it resets them again, and fails
after three attempts.

It works with Quire and Kafka, and with the classic and consumer protocols. It cannot fence consumers that assign
partitions manually. The application of a streams group must be stopped.
Exit code: 0 success, 1 failure, 2 usage error.`

const groupResetExample = `  quire group reset billing --topic orders --to-datetime 2026-01-31T12:00:00Z
  quire group reset billing --all-topics --by-duration 1h --yes`

// newGroup is the state of a group that does not exist yet.
const newGroup = "new"

// missingColumn stands for a value that is not known.
const missingColumn = "-"

// resetMembersMax bounds the members that are shown by name.
const resetMembersMax = 20

// groupReset is `quire group reset`.
func groupReset(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "reset GROUP (--topic TOPIC[:0,1,...]... | --all-topics) TARGET [--dry-run] [--yes]",
		Short:             "reset a group's offsets while its consumers run",
		Long:              groupResetAbout,
		Example:           groupResetExample,
		Args:              command.Args(0, 1, "a group"),
		ValidArgsFunction: command.ByPosition(Complete),
	}
	f := c.Flags()
	conn := connect.FlagsWithTimeout(c)
	group := f.String("group", "", "the `GROUP`, instead of the argument; this way it need not exist yet")
	topics := f.StringArray("topic", nil, "topic to reset: `TOPIC`, or TOPIC:0,1,... for some partitions; may be repeated")
	f.Bool("all-topics", false, "all partitions that the group has committed")
	f.Bool("to-earliest", false, "reset to the earliest offset")
	f.Bool("to-latest", false, "reset to the latest offset")
	f.Bool("to-current", false, "reset to the committed offset, or the latest if there is none")
	f.Int64("to-offset", 0, "reset to this `OFFSET`")
	f.Int64("shift-by", 0, "shift by `N` offsets; negative shifts back")
	f.String("to-datetime", "", "reset to a `TIME`, such as 2026-01-31 or 2026-01-31T12:00:00Z; UTC without a zone")
	f.String("by-duration", "", "reset to this `DURATION` ago, such as 1h30m or 7d")
	f.String("from-file", "", "reset to the offsets in a CSV `FILE`: TOPIC,PARTITION,OFFSET")
	yes, dryRun, asJSON := command.YesFlag(c), command.DryRunFlag(c), command.JSONFlag(c)
	execute := f.Bool("execute", false, "the same as --yes")
	c.RunE = func(_ *cobra.Command, words []string) error {
		mustExist := len(words) == 1
		if mustExist && *group != "" {
			return command.Usagef("give the group either as an argument or with --group")
		} else if mustExist {
			*group = words[0]
		}
		var target resetTarget
		var given []string
		for _, name := range targetFlags {
			if !f.Changed(name) {
				continue
			}
			given = append(given, "--"+name)
			var err error
			if target, err = parseResetTarget(f, name); err != nil {
				return command.Usagef("--%s: %v", name, err)
			}
		}
		scoped := f.Changed("topic") || f.Changed("all-topics")
		switch {
		case *group == "":
			return command.Usagef("expected a group")
		case len(given) == 0:
			return command.Usagef("expected one of --%s", strings.Join(targetFlags, ", --"))
		case len(given) > 1:
			return command.Usagef("give only one of %s", strings.Join(given, ", "))
		case f.Changed("topic") && f.Changed("all-topics"):
			return command.Usagef("give either --topic or --all-topics")
		case !scoped && !f.Changed("from-file"):
			return command.Usagef("expected --topic or --all-topics")
		case f.Changed("dry-run") && *execute:
			return command.Usagef("give either --execute or --dry-run")
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			timeout, _ := conn.Timeout()
			r := &liveReset{Admin: a, env: env, id: *group, topics: *topics, allTopics: f.Changed("all-topics"), target: target}
			r.mustExist = mustExist || r.allTopics
			r.yes, r.dryRun, r.asJSON = *yes || *execute, *dryRun, *asJSON
			if r.out = env.Stdout; r.asJSON {
				r.out = env.Stderr
			}
			return client.Needs(r.run(ctx, timeout), "Read on group "+*group+" and on its topics")
		})
	}
	return c
}

// A liveReset is one run of `quire group reset`.
type liveReset struct {
	*client.Admin
	env       command.Env
	id        string
	mustExist bool
	topics    []string // the values of --topic
	allTopics bool
	target    resetTarget

	yes, dryRun, asJSON bool
	out                 io.Writer // for the plan as text

	atEnd map[client.TopicPartition]bool // the partitions without a record at the target's time or later
}

// A resetReport is what --json prints.
type resetReport struct {
	Group          string     `json:"group"`
	Partitions     []resetRow `json:"partitions"`
	Applied        bool       `json:"applied"`
	RemovedMembers int        `json:"removedMembers"`
}

type resetRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"`
	NewOffset int64  `json:"newOffset"`
}

func (r *liveReset) run(ctx context.Context, timeout time.Duration) error {
	g, err := r.group(ctx)
	if err != nil {
		return err
	}
	if g.State == newGroup || g.State == "Dead" {
		names, _ := Names(ctx, r.Admin) // only for a better message
		if r.mustExist {
			return noSuchGroup(names, r.id)
		} else if hint := command.DidYouMean(names, r.id); hint != "" {
			fmt.Fprintln(r.env.Stderr, command.Printable("Warning: group "+r.id+" does not exist yet"+hint))
		}
	}
	for _, option := range r.topics {
		topic, _, _ := strings.Cut(option, ":")
		if _, err := connect.Topic(ctx, r.Admin, topic); err != nil {
			return err
		}
	}
	commits, err := r.CommittedOffsets(ctx, r.id)
	if err != nil {
		return err
	}
	rows, err := r.plan(ctx, commits)
	if err != nil {
		return err
	}
	slices.SortFunc(rows, client.ComparePartitionOffsets)
	if len(rows) == 0 {
		return fmt.Errorf("group %s has no partition to reset", r.id)
	}
	r.show(g, commits, rows)
	report := resetReport{Group: r.id}
	committed := manage.OffsetsByPartition(commits)
	for _, row := range rows {
		one := resetRow{Topic: row.Topic, Partition: row.Partition, NewOffset: row.Offset}
		if offset, ok := committed[row.TopicPartition]; ok {
			one.Committed = &offset
		}
		report.Partitions = append(report.Partitions, one)
	}
	switch {
	case r.dryRun:
		fmt.Fprintln(r.out, "\nNothing was changed.")
	case !r.yes && !r.env.Terminal: // no failure, because scripts rely on getting the plan this way
		fmt.Fprintln(r.out, "\nNothing was changed. Add --yes to apply the reset.")
	default:
		if report.RemovedMembers, err = r.confirmAndApply(ctx, r.changes(g, committed, rows), timeout); err != nil {
			return err
		}
		report.Applied = true
	}
	if r.asJSON {
		return command.WriteJSON(r.env.Stdout, report)
	}
	return nil
}

// changes ties the rows to the offsets of the plan where those can become stale: while a person reads the plan, and if a running
// group's new offsets follow from its progress or from the end of the log.
func (r *liveReset) changes(
	g *client.Group, committed map[client.TopicPartition]int64, rows []client.PartitionOffset,
) (all []manage.OffsetChange) {
	relative := slices.Contains([]manage.ResetKind{manage.ResetShift, manage.ResetToCurrent, manage.ResetToLatest}, r.target.Kind)
	for _, row := range rows {
		change := manage.OffsetChange{PartitionOffset: row}
		from, ok := committed[row.TopicPartition]
		if !ok {
			from = -1
		}
		outdatedByMembers := len(g.Members) > 0 && (relative || r.atEnd[row.TopicPartition])
		if !r.yes || outdatedByMembers {
			change.From = &from
		}
		all = append(all, change)
	}
	return all
}

// preview plans changes from the group's present state.
func (r *liveReset) preview(ctx context.Context, changes []manage.OffsetChange) (*plan.Reset, error) {
	g, err := r.group(ctx)
	if err != nil {
		return nil, err
	}
	commits, err := r.CommittedOffsets(ctx, r.id)
	if err != nil {
		return nil, err
	}
	state := plan.Group{ID: r.id, HasMembers: len(g.Members) > 0, Committed: manage.OffsetsByPartition(commits)}
	return plan.MakeReset(ctx, r.Admin, state, changes)
}

// confirm returns the changes to commit.
func (r *liveReset) confirm(ctx context.Context, changes []manage.OffsetChange) ([]manage.OffsetChange, error) {
	reset, err := r.preview(ctx, changes)
	if err != nil {
		return nil, err
	}
	shown, partitions := reset.Preview(), command.Count(int64(len(changes)), "partition")
	question := fmt.Sprintf("%sReset %s of group %s on %s?", connect.PreviewText(shown), partitions, r.id, r.Address())
	err = connect.Confirm(ctx, r.env, shown, question, func() (_ *plan.Preview, err error) {
		if reset, err = r.preview(ctx, reset.Asked()); err != nil {
			return nil, err
		}
		return reset.Preview(), nil
	})
	if err != nil {
		return nil, err
	}
	return reset.Changes(), nil
}

// confirmAndApply returns how many members it removed.
func (r *liveReset) confirmAndApply(ctx context.Context, rows []manage.OffsetChange, timeout time.Duration) (_ int, err error) {
	if !r.yes {
		if rows, err = r.confirm(ctx, rows); err != nil {
			return 0, err
		}
	}
	warn := func(text string) { fmt.Fprintln(r.env.Stderr, command.Printable("Warning: "+text)) }
	done, err := manage.LiveReset{Admin: r.Admin, Group: r.id, Describe: r.group, Warn: warn}.Apply(ctx, rows, timeout)
	if err != nil {
		return 0, err
	}
	fmt.Fprintf(r.out, "\nDone: %s moved", command.Count(int64(done.Partitions), "partition"))
	if done.Members > 0 {
		fmt.Fprintf(r.out, ", %s removed and free to rejoin", command.Count(int64(done.Members), "member"))
	}
	fmt.Fprintln(r.out, ".")
	return done.Members, nil
}

// group describes the group. A group that does not exist has no members; the commit creates it.
func (r *liveReset) group(ctx context.Context) (*client.Group, error) {
	g, err := r.DescribeConsumerGroup(ctx, r.id)
	if err != nil && client.Is(err, kerr.GroupIDNotFound) {
		all, _ := r.ListGroups(ctx, kmsg.NewPtrListGroupsRequest()) // only for a better message
		for _, other := range all {
			switch kind := strings.ToLower(other.GroupType); {
			case other.Group != r.id:
			case kind == "share":
				return nil, fmt.Errorf("%s is a share group; use kafka-share-groups --reset-offsets", r.id)
			case kind == "streams" && other.GroupState != "Empty":
				return nil, fmt.Errorf("%s is a streams group, whose members cannot be made to rejoin; stop the application first", r.id)
			case kind == "streams":
				return &client.Group{ID: r.id, State: other.GroupState}, nil
			}
		}
		return &client.Group{ID: r.id, State: newGroup}, nil
	}
	return g, err
}

// show prints the plan.
func (r *liveReset) show(g *client.Group, commits []client.CommittedOffset, rows []client.PartitionOffset) {
	holder := map[client.TopicPartition]string{}
	for _, m := range g.Members {
		for _, p := range m.Assigned {
			holder[p] = m.ID
		}
	}
	at := manage.OffsetsByPartition(commits)
	table := [][]string{{"TOPIC", "PARTITION", "CURRENT-OFFSET", "NEW-OFFSET", "MOVES-BY", "CONSUMER-ID"}}
	for _, row := range rows {
		line := []string{
			row.Topic, strconv.Itoa(int(row.Partition)), missingColumn, strconv.FormatInt(row.Offset, 10), missingColumn, missingColumn,
		}
		if is, ok := at[row.TopicPartition]; ok {
			line[2], line[4] = strconv.FormatInt(is, 10), fmt.Sprintf("%+d", row.Offset-is)
		}
		if id, ok := holder[row.TopicPartition]; ok {
			line[5] = id
		}
		table = append(table, line)
	}
	command.WriteTable(r.out, table[0], table[1:])
	protocol := "classic"
	if g.Epoch != nil {
		protocol = "consumer"
	}
	fmt.Fprintf(r.out, "\nGroup %s (%s protocol) is %s and has %s",
		command.Printable(r.id), protocol, g.State, command.Count(int64(len(g.Members)), "member"))
	if len(g.Members) == 0 {
		fmt.Fprintln(r.out, ".")
		return
	}
	fmt.Fprintln(r.out, ", which will rejoin and continue from the new offsets:")
	for i, m := range g.Members {
		if i == resetMembersMax {
			fmt.Fprintf(r.out, "  and %d more\n", len(g.Members)-i)
			break
		}
		fmt.Fprintln(r.out, command.Printable("  "+m.ID+"  "+m.ClientID+"  "+m.Host))
	}
}
