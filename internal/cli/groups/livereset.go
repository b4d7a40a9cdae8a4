package groups

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
)

const groupResetAbout = `Example:
  quire group reset billing --topic orders --to-datetime 2026-01-31T12:00:00Z
  quire group reset billing --all-topics --by-duration 1h --execute

Usage: quire group reset GROUP (--topic TOPIC[:0,1,...]... | --all-topics) TARGET [--execute]

Resets a group's offsets while its consumers run. Without --execute it only prints the plan.
With --execute it removes the members and commits the new offsets. The members rejoin and continue from those offsets;
their stale commits are rejected. As with any reset, consumers may reread or skip records.

Some clients, such as aiokafka, commit once more after they are removed. So for the classic protocol the command watches
the offsets until a member has rejoined, for at most half of --timeout. If they change, it resets them again, and fails
after three attempts.

It works with Quire and Kafka, and with the classic and consumer protocols. It cannot fence consumers that assign
partitions manually.
Exit code: 0 success, 1 failure, 2 usage error.
`

// newGroup is the state of a group that does not exist yet.
const newGroup = "new"

// resetMembersMax bounds the members that are shown by name.
const resetMembersMax = 20

// groupReset is `quire group reset`.
func groupReset(env command.Env, args []string) int {
	own := command.NewParser(env, "quire group reset", groupResetAbout)
	f := own.Flags
	conn := client.ConnectionFlags(f)
	group := f.String("group", "", "the `GROUP`, instead of the argument; this way it need not exist yet")
	f.StringArray("topic", nil, "topic to reset: `TOPIC`, or TOPIC:0,1,... for some partitions; may be repeated")
	f.Bool("all-topics", false, "all partitions that the group has committed")
	f.Bool("to-earliest", false, "reset to the earliest offset")
	f.Bool("to-latest", false, "reset to the latest offset")
	f.Bool("to-current", false, "reset to the committed offset, or the latest if there is none")
	f.Int64("to-offset", 0, "reset to this offset")
	f.Int64("shift-by", 0, "shift by this many offsets; negative shifts back")
	f.String("to-datetime", "", "reset to a `TIME`, such as 2026-01-31 or 2026-01-31T12:00:00Z; UTC without a zone")
	f.String("by-duration", "", "reset to this `DURATION` ago, such as 1h30m or 7d")
	f.String("from-file", "", "reset to the offsets in a CSV file: TOPIC,PARTITION,OFFSET")
	execute := f.Bool("execute", false, "apply the reset")
	f.Bool("dry-run", false, "only print the plan (the default)")
	timeout := own.Duration("timeout", 30*time.Second, "how long to wait for a rebalance, and to retry if members rejoin first")
	words, ok, code := own.ParseWords(args, 0, 1, "a group")
	if !ok {
		return code
	}
	mustExist := len(words) == 1
	if mustExist && *group != "" {
		return own.UsageError("give the group either as an argument or with --group")
	} else if mustExist {
		*group = words[0]
	}
	// The ways are those of kafka-consumer-groups, which knows how to go them.
	jopt := []string{"--reset-offsets", "--group=" + *group}
	var ways []string
	for _, name := range slices.Concat([]string{"topic", "all-topics"}, resetWays) {
		flag := f.Lookup(name)
		if !flag.Changed {
			continue
		}
		if slices.Contains(resetWays, name) {
			ways = append(ways, "--"+name)
		}
		switch flag.Value.Type() {
		case "bool":
			jopt = append(jopt, "--"+name)
		case "stringArray":
			topics, _ := f.GetStringArray(name)
			for _, topic := range topics {
				jopt = append(jopt, "--"+name+"="+topic)
			}
		default:
			value, err := inKafkasWords(name, flag.Value.String())
			if err != nil {
				return own.UsageError("--%s: %v", name, err)
			}
			jopt = append(jopt, "--"+name+"="+value)
		}
	}
	scoped := f.Changed("topic") || f.Changed("all-topics")
	switch {
	case *group == "":
		return own.UsageError("expected a group")
	case len(ways) == 0:
		return own.UsageError("expected one of --%s", strings.Join(resetWays, ", --"))
	case len(ways) > 1:
		return own.UsageError("give only one of %s", strings.Join(ways, ", "))
	case f.Changed("topic") && f.Changed("all-topics"):
		return own.UsageError("give either --topic or --all-topics")
	case !scoped && !f.Changed("from-file"):
		return own.UsageError("expected --topic or --all-topics")
	case f.Changed("dry-run") && *execute:
		return own.UsageError("give either --execute or --dry-run")
	}
	set, err := consumerGroupsParser().Parse(jopt)
	if err != nil {
		return own.UsageError("%v", err)
	}
	return conn.Run(own, func(a *client.Admin) error {
		a.APITimeout = *timeout
		r := &liveReset{groupsCommand{Admin: a, env: env, set: set, native: true}, *group, mustExist || f.Changed("all-topics")}
		return client.Needs(r.run(*execute, *timeout), "Read on group "+*group+" and on its topics")
	})
}

// inKafkasWords turns the value of a flag into the one form that kafka-consumer-groups reads.
func inKafkasWords(flag, value string) (string, error) {
	switch flag {
	case "to-datetime":
		t, err := units.ParseTime(value)
		if err == nil && t.UnixMilli() < 0 { // such timestamps mean "latest" and the like
			err = fmt.Errorf("%s is before 1970; use --to-earliest", value)
		}
		return t.UTC().Format("2006-01-02T15:04:05.000Z"), err
	case "by-duration":
		if d, err := javacompat.ParseDuration(value); err == nil && d < 0 {
			return value, nil
		}
		d, err := units.ParseDuration(value)
		if err == nil && time.Now().Add(-d).UnixMilli() < 0 {
			err = fmt.Errorf("%s ago is before 1970; use --to-earliest", value)
		}
		return fmt.Sprintf("PT%.3fS", d.Seconds()), err
	}
	return value, nil
}

// A liveReset moves one group.
type liveReset struct {
	groupsCommand
	id        string
	mustExist bool
}

func (r *liveReset) run(execute bool, timeout time.Duration) error {
	g, err := r.group()
	if err != nil {
		return err
	}
	if g.state == newGroup || g.state == "Dead" {
		names, _ := Names(r.Admin) // only for a better message
		if r.mustExist {
			return noSuchGroup(names, r.id)
		} else if hint := command.DidYouMean(names, r.id); hint != "" {
			fmt.Fprintln(r.env.Stderr, command.Printable("Warning: group "+r.id+" does not exist yet"+hint))
		}
	}
	for _, option := range r.set.All("topic") {
		topic, _, _ := strings.Cut(option, ":")
		if _, err := r.Topic(topic); err != nil {
			return err
		}
	}
	commits, err := committedBy(r.Admin, r.id)
	if err != nil {
		return err
	}
	var rows []client.PartitionOffset
	if paths := r.set.All("from-file"); len(paths) > 0 {
		rows, err = r.planFromFile(paths[0])
	} else {
		rows, err = r.resetPlan(r.id, commits)
	}
	if err != nil && isKafkaError(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("unknown topic or partition (see quire topic describe): %s", command.PlainText(err))
	}
	if err != nil {
		return err
	}
	slices.SortFunc(rows, client.ComparePartitionOffsets)
	if len(rows) == 0 {
		return fmt.Errorf("group %s has no partition to reset", r.id)
	}
	r.show(g, commits, rows)
	if !execute {
		fmt.Fprintln(r.env.Stdout, "\nNothing was changed. Add --execute to apply the reset.")
		return nil
	}
	fenced, err := r.apply(rows, timeout)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.env.Stdout, "\nDone: %s moved", command.Count(int64(len(rows)), "partition"))
	if fenced > 0 {
		fmt.Fprintf(r.env.Stdout, ", %s removed and free to rejoin", command.Count(int64(fenced), "member"))
	}
	fmt.Fprintln(r.env.Stdout, ".")
	return nil
}

// group describes the group. One that is not there has no members, and the commit makes it.
func (r *liveReset) group() (*consumerGroup, error) {
	g, err := groupOf(r.Admin, r.id)
	if err != nil && isKafkaError(err, kerr.GroupIDNotFound) {
		all, _ := requestGroups(r.Admin, kmsg.NewPtrListGroupsRequest()) // only for a better message
		for _, other := range all {
			if kind := strings.ToLower(other.GroupType); other.Group == r.id && (kind == "share" || kind == "streams") {
				return nil, fmt.Errorf("%s is a %s group; use kafka-%[2]s-groups --reset-offsets", r.id, kind)
			}
		}
		return &consumerGroup{id: r.id, state: newGroup}, nil
	}
	return g, err
}

// show prints the plan.
func (r *liveReset) show(g *consumerGroup, commits []committed, rows []client.PartitionOffset) {
	holder := map[client.TopicPartition]string{}
	for _, m := range g.members {
		for _, p := range m.assigned {
			holder[p] = m.id
		}
	}
	at := map[client.TopicPartition]int64{}
	for _, c := range commits {
		at[c.TopicPartition] = c.offset
	}
	table := [][]string{{"TOPIC", "PARTITION", "CURRENT-OFFSET", "NEW-OFFSET", "MOVES-BY", "CONSUMER-ID"}}
	for _, row := range rows {
		line := []string{row.Topic, strconv.Itoa(int(row.Partition)), missingColumn, strconv.FormatInt(row.Offset, 10), missingColumn, missingColumn}
		if is, ok := at[row.TopicPartition]; ok {
			line[2], line[4] = strconv.FormatInt(is, 10), fmt.Sprintf("%+d", row.Offset-is)
		}
		if id, ok := holder[row.TopicPartition]; ok {
			line[5] = id
		}
		table = append(table, line)
	}
	command.WriteTable(r.env.Stdout, table[0], table[1:])
	protocol := "classic"
	if g.epoch != nil {
		protocol = "consumer"
	}
	fmt.Fprintf(r.env.Stdout, "\nGroup %s (%s protocol) is %s and has %s", command.Printable(r.id), protocol, g.state, command.Count(int64(len(g.members)), "member"))
	if len(g.members) == 0 {
		fmt.Fprintln(r.env.Stdout, ".")
		return
	}
	fmt.Fprintln(r.env.Stdout, ", which rejoin and continue from the new offsets:")
	for i, m := range g.members {
		if i == resetMembersMax {
			fmt.Fprintf(r.env.Stdout, "  and %d more\n", len(g.members)-i)
			break
		}
		fmt.Fprintln(r.env.Stdout, command.Printable("  "+m.id+"  "+m.clientID+"  "+m.host))
	}
}
