package groups

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// coordinatorText formats a coordinator for the tables of consumer and share groups.
func coordinatorText(c client.Coordinator) string {
	return fmt.Sprintf("%s:%d  (%d)", c.Host, c.Port, c.ID)
}

// describe fetches all groups before it prints any.
func (c *groupsCommand) describe(ctx context.Context) error {
	ids, err := c.groupIDs(ctx)
	if err != nil {
		return err
	}
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity) // the order decides which group's failure is reported
	c.read.chosen = ids
	described := c.DescribeConsumerGroups(ctx, ids)
	var groups []*client.Group
	for _, id := range ids {
		g, err := described.Of(id)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		groups = append(groups, g)
	}
	slices.SortFunc(groups, func(a, b *client.Group) int { return cmp.Compare(a.ID, b.ID) })
	switch verbose := c.set.Has("verbose"); {
	case c.set.Has("members"):
		for _, g := range groups {
			if c.shows(g, true) {
				printMembers(c.env.Stdout, g, verbose)
			}
		}
	case c.set.Has("state"):
		for _, g := range groups {
			coordinator, err := c.coordinatorOf(ctx, g.ID)
			if err != nil {
				return javacompat.ExecutionException(err)
			}
			if c.shows(g, true) {
				printState(c.env.Stdout, g, coordinator, verbose)
			}
		}
	default:
		tables, err := c.offsetTables(ctx, groups)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		for i, g := range groups {
			if c.shows(g, len(tables[i]) > 0) {
				printOffsetRows(c.env.Stdout, g.ID, tables[i], verbose)
			}
		}
	}
	return nil
}

// shows prints a notice if the group's state needs one, and reports whether there is a table to print.
func (c *groupsCommand) shows(g *client.Group, rows bool) bool {
	switch g.State {
	case "Dead":
		printGroupError(c.env, "Consumer group '"+g.ID+"' does not exist.")
		return false
	case "Empty":
		fmt.Fprintf(c.env.Stderr, "\nConsumer group '%s' has no active members.\n", g.ID)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		fmt.Fprintf(c.env.Stderr, "\nWarning: Consumer group '%s' is rebalancing.\n", g.ID)
	}
	return rows
}

// An offsetRow is a line of the table of offsets.
type offsetRow struct {
	topic, partition, epoch, current, end, lag string
	member                                     client.GroupMember
}

var noMember = client.GroupMember{ID: missingColumn, Host: missingColumn, ClientID: missingColumn}

// offsetTables returns the table of each group.
func (c *groupsCommand) offsetTables(ctx context.Context, groups []*client.Group) ([][]offsetRow, error) {
	commits, all := make([][]client.CommittedOffset, len(groups)), map[client.TopicPartition]bool{}
	for i, g := range groups {
		var err error
		if commits[i], err = c.committedBy(ctx, g.ID); err != nil {
			return nil, err
		}
		for _, commit := range commits[i] {
			all[commit.TopicPartition] = true
		}
		for _, m := range g.Members {
			for _, p := range m.Assigned {
				all[p] = true
			}
		}
	}
	ends, err := c.ListOffsets(ctx, client.SortedPartitions(all), client.OffsetSpecs["latest"])
	if err != nil && !client.IsPartial(err) { // a partition without an end offset is shown as such
		return nil, err
	}
	tables := make([][]offsetRow, len(groups))
	for i, g := range groups {
		tables[i] = offsetRows(g, commits[i], ends)
	}
	return tables, nil
}

func byPartition(commits []client.CommittedOffset) map[client.TopicPartition]client.CommittedOffset {
	place := make(map[client.TopicPartition]client.CommittedOffset, len(commits))
	for _, commit := range commits {
		place[commit.TopicPartition] = commit
	}
	return place
}

// offsetRows lists a group's partitions: first the assigned ones, from the member with the most, and then the unassigned ones.
func offsetRows(g *client.Group, commits []client.CommittedOffset, ends map[client.TopicPartition]int64) []offsetRow {
	place, free := byPartition(commits), byPartition(commits)
	members := slices.Clone(g.Members)
	slices.SortStableFunc(members, func(a, b client.GroupMember) int { return len(b.Assigned) - len(a.Assigned) })
	for _, m := range members {
		for _, p := range m.Assigned {
			delete(free, p)
		}
	}
	var rows []offsetRow
	add := func(m client.GroupMember, partitions []client.TopicPartition) {
		for _, p := range partitions {
			row := offsetRow{p.Topic, strconv.Itoa(int(p.Partition)), missingColumn, missingColumn, missingColumn, missingColumn, m}
			commit, hasCommit := place[p]
			end, hasEnd := ends[p]
			if hasCommit {
				row.current = strconv.FormatInt(commit.Offset, 10)
				if commit.Epoch >= 0 {
					row.epoch = strconv.Itoa(int(commit.Epoch))
				}
			}
			if hasEnd {
				row.end = strconv.FormatInt(end, 10)
			}
			if hasCommit && hasEnd {
				row.lag = strconv.FormatInt(end-commit.Offset, 10)
			}
			rows = append(rows, row)
		}
	}
	for _, m := range members {
		add(m, m.Assigned)
	}
	add(noMember, client.SortedPartitions(free))
	return rows
}

func printOffsetRows(w io.Writer, group string, rows []offsetRow, verbose bool) {
	var cells [][]string
	for _, r := range rows {
		cells = append(cells, []string{group, r.topic, r.partition, r.epoch, r.current, r.end, r.lag,
			r.member.ID, r.member.Host, r.member.ClientID})
	}
	printGroupTable(w, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "TOPIC", width: minColumn}, {title: "PARTITION", width: 10, fixed: true},
		{title: "LEADER-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "CURRENT-OFFSET", width: 15, fixed: true},
		{title: "LOG-END-OFFSET", width: 15, fixed: true}, {title: "LAG", width: 15, fixed: true},
		{title: "CONSUMER-ID", width: minColumn}, {title: "HOST", width: minColumn}, {title: "CLIENT-ID"},
	}, cells)
}

func orMissing(n *int32) string {
	if n == nil {
		return missingColumn
	}
	return strconv.Itoa(int(*n))
}

// printMembers prints the members, starting with the one that has the most partitions.
func printMembers(w io.Writer, g *client.Group, verbose bool) {
	static, migrating := false, false
	members := slices.Clone(g.Members)
	slices.SortStableFunc(members, func(a, b client.GroupMember) int { return len(b.Assigned) - len(a.Assigned) })
	var rows [][]string
	for _, m := range members {
		instance, upgraded, targetEpoch, target := "", missingColumn, missingColumn, missingColumn
		if m.Instance != nil {
			instance = *m.Instance
			static = static || instance != ""
		}
		if m.Upgraded != nil {
			upgraded = strconv.FormatBool(*m.Upgraded)
			migrating = migrating || !*m.Upgraded
		}
		if m.HasTarget {
			targetEpoch, target = orMissing(g.AssignmentEpoch), client.AssignmentText(m.Target)
		}
		rows = append(rows, []string{g.ID, m.ID, instance, m.Host, m.ClientID, strconv.Itoa(len(m.Assigned)),
			orMissing(m.Epoch), client.AssignmentText(m.Assigned), targetEpoch, target, upgraded, ""})
	}
	printGroupTable(w, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "CONSUMER-ID", width: minColumn}, {title: "GROUP-INSTANCE-ID", width: 17, hidden: !static},
		{title: "HOST", width: minColumn}, {title: "CLIENT-ID", width: minColumn}, {title: "#PARTITIONS", width: 15, fixed: true},
		{title: "CURRENT-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "CURRENT-ASSIGNMENT", width: 20, hidden: !verbose},
		{title: "TARGET-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "TARGET-ASSIGNMENT", width: 20, hidden: !verbose},
		{title: "UPGRADED", hidden: !verbose || !migrating},
		{hidden: verbose}, // without --verbose, each line ends in a space
	}, rows)
}

func printState(w io.Writer, g *client.Group, coordinator client.Coordinator, verbose bool) {
	printGroupTable(w, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "COORDINATOR (ID)", width: 25}, {title: "ASSIGNMENT-STRATEGY", width: 20, fixed: true},
		{title: "STATE", width: 20, fixed: true}, {title: "GROUP-EPOCH", width: 15, fixed: true, hidden: !verbose},
		{title: "TARGET-ASSIGNMENT-EPOCH", width: 25, fixed: true, hidden: !verbose}, {title: "#MEMBERS"},
	}, [][]string{{g.ID, coordinatorText(coordinator), cmp.Or(g.Assignor, missingColumn), g.State,
		orMissing(g.Epoch), orMissing(g.AssignmentEpoch), strconv.Itoa(len(g.Members))}})
}
