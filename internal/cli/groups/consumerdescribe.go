package groups

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/kmeta"
)

// A consumerGroup is what a coordinator says of a group, of either protocol. Epochs are nil in a classic one.
type consumerGroup struct {
	id, state, assignor    string
	coordinator            groupCoordinator
	epoch, assignmentEpoch *int32
	members                []groupMember
}

type groupMember struct {
	id, host, clientID string
	instance           *string
	epoch              *int32 // nil: a member of the classic protocol
	upgraded           *bool  // nil: the coordinator does not tell
	assigned, target   []client.TopicPartition
	hasTarget          bool
	owned              []client.TopicPartition // what a classic member had when it last joined
}

// groupOf asks for one group: as a consumer group, then as a classic one. Its error is not wrapped.
func groupOf(a *client.Admin, id string) (*consumerGroup, error) {
	g, err := newGroupOf(a, id)
	if g == nil && err == nil {
		g, err = classicGroupOf(a, id)
	}
	if err != nil {
		return nil, err
	}
	g.coordinator, err = coordinatorOf(a, "findCoordinator", id)
	return g, err
}

// newGroupOf returns nil if there is no such group of the new protocol.
func newGroupOf(a *client.Admin, id string) (*consumerGroup, error) {
	known, err := a.Supports("describeConsumerGroups", int16(kmsg.ConsumerGroupDescribe))
	if err != nil || !known {
		return nil, err
	}
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{id}
	resp, err := client.Call[*kmsg.ConsumerGroupDescribeResponse](a, "describeConsumerGroups", req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, nil
	}
	r := resp.Groups[0] // the one that was asked for
	switch r.ErrorCode {
	case 0:
	case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code:
		return nil, nil
	default:
		if r.ErrorCode != kerr.GroupAuthorizationFailed.Code {
			a.LogUnexpected("DescribeConsumerGroupsHandler", fmt.Sprintf("`ConsumerGroupDescribe` request for group id %s failed due to unexpected error %s.", id, errorName(r.ErrorCode)))
		}
		return nil, javacompat.BrokerError(r.ErrorCode, r.ErrorMessage)
	}
	g := &consumerGroup{id: id, state: r.State, assignor: r.AssignorName, epoch: &r.Epoch, assignmentEpoch: &r.AssignmentEpoch}
	for _, m := range r.Members {
		one := groupMember{id: m.MemberID, host: m.ClientHost, clientID: m.ClientID, instance: m.InstanceID, epoch: &m.MemberEpoch, hasTarget: true,
			assigned: partitionsOf(m.Assignment), target: partitionsOf(m.TargetAssignment)}
		if m.MemberType >= 0 {
			upgraded := m.MemberType == 1
			one.upgraded = &upgraded
		}
		g.members = append(g.members, one)
	}
	return g, nil
}

// errorName is the protocol's name for an error code.
func errorName(code int16) string {
	if e := kerr.TypedErrorForCode(code); e != nil {
		return e.Message
	}
	return fmt.Sprint(code)
}

func partitionsOf(assignment kmsg.Assignment) []client.TopicPartition {
	var all []client.TopicPartition
	for _, t := range assignment.TopicPartitions {
		for _, p := range t.Partitions {
			all = append(all, client.TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	slices.SortFunc(all, client.ComparePartitions)
	return all
}

func classicGroupOf(a *client.Admin, id string) (*consumerGroup, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{id}
	resp, err := client.Call[*kmsg.DescribeGroupsResponse](a, "describeConsumerGroups", req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, javacompat.BrokerError(kerr.GroupIDNotFound.Code, nil)
	}
	r := resp.Groups[0] // the one that was asked for
	if e := javacompat.BrokerError(r.ErrorCode, r.ErrorMessage); e != nil {
		return nil, e
	}
	if r.ProtocolType != "" && r.ProtocolType != "consumer" {
		return nil, javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("GroupId %s is not a consumer group (%s).", id, r.ProtocolType))
	}
	g := &consumerGroup{id: id, state: r.State, assignor: r.Protocol}
	for _, m := range r.Members {
		one := groupMember{id: m.MemberID, host: m.ClientHost, clientID: m.ClientID, instance: m.InstanceID}
		if s, _, err := kmeta.ReadSubscription(m.ProtocolMetadata); err == nil {
			for _, t := range s.OwnedPartitions {
				for _, p := range t.Partitions {
					one.owned = append(one.owned, client.TopicPartition{Topic: t.Topic, Partition: p})
				}
			}
		}
		var assignment kmsg.ConsumerMemberAssignment
		if len(m.MemberAssignment) > 0 && assignment.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range assignment.Topics {
				for _, p := range t.Partitions {
					one.assigned = append(one.assigned, client.TopicPartition{Topic: t.Topic, Partition: p})
				}
			}
		}
		slices.SortFunc(one.assigned, client.ComparePartitions)
		g.members = append(g.members, one)
	}
	return g, nil
}

// A groupCoordinator is the broker that keeps a group.
type groupCoordinator struct {
	host     string
	port, id int32
}

// String is how the tables of consumers and share groups show it.
func (c groupCoordinator) String() string { return fmt.Sprintf("%s:%d  (%d)", c.host, c.port, c.id) }

// coordinatorOf asks who keeps a group; name is what Java calls that.
func coordinatorOf(a *client.Admin, name, group string) (groupCoordinator, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = []string{group}
	resp, err := client.Call[*kmsg.FindCoordinatorResponse](a, name, req)
	if err != nil {
		return groupCoordinator{}, err
	}
	for _, c := range resp.Coordinators {
		return groupCoordinator{c.Host, c.Port, c.NodeID}, javacompat.BrokerErrorOrNil(c.ErrorCode, c.ErrorMessage)
	}
	return groupCoordinator{resp.Host, resp.Port, resp.NodeID}, javacompat.BrokerErrorOrNil(resp.ErrorCode, resp.ErrorMessage)
}

// A committed is a group's place in a partition.
type committed struct {
	client.TopicPartition
	offset int64
	epoch  int32 // -1: not known
}

// committedBy lists what a group has committed, sorted.
func committedBy(a *client.Admin, group string) ([]committed, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = append(req.Groups, g)
	resp, err := client.Call[*kmsg.OffsetFetchResponse](a, "listConsumerGroupOffsets", req)
	if err != nil {
		return nil, err
	}
	var all []committed
	for _, g := range resp.Groups {
		if e := javacompat.BrokerError(g.ErrorCode, nil); e != nil {
			return nil, e
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if e := javacompat.BrokerError(p.ErrorCode, nil); e != nil {
					return nil, e
				}
				if p.Offset >= 0 {
					all = append(all, committed{client.TopicPartition{Topic: t.Topic, Partition: p.Partition}, p.Offset, p.LeaderEpoch})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b committed) int { return client.ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, nil
}

// describe asks about all groups before it prints of any.
func (c *groupsCommand) describe() error {
	ids, err := c.groupIDs()
	if err != nil {
		return err
	}
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity) // which decides whose failure is told
	var groups []*consumerGroup
	for _, id := range ids {
		g, err := groupOf(c.Admin, id)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		groups = append(groups, g)
	}
	slices.SortFunc(groups, func(a, b *consumerGroup) int { return cmp.Compare(a.id, b.id) })
	switch verbose := c.set.Has("verbose"); {
	case c.set.Has("members"):
		for _, g := range groups {
			if c.shows(g, true) {
				g.printMembers(c.env.Stdout, verbose)
			}
		}
	case c.set.Has("state"):
		for _, g := range groups {
			if c.shows(g, true) {
				g.printState(c.env.Stdout, verbose)
			}
		}
	default:
		var tables [][]offsetRow
		for _, g := range groups {
			rows, err := c.offsetRows(g)
			if err != nil {
				return err
			}
			tables = append(tables, rows)
		}
		for i, g := range groups {
			if c.shows(g, len(tables[i]) > 0) {
				printOffsetRows(c.env.Stdout, g.id, tables[i], verbose)
			}
		}
	}
	return nil
}

// shows tells of a group's state what is worth telling, and whether there is a table to print.
func (c *groupsCommand) shows(g *consumerGroup, rows bool) bool {
	switch g.state {
	case "Dead":
		printGroupError(c.env, "Consumer group '"+g.id+"' does not exist.")
		return false
	case "Empty":
		fmt.Fprintf(c.env.Stderr, "\nConsumer group '%s' has no active members.\n", g.id)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		fmt.Fprintf(c.env.Stderr, "\nWarning: Consumer group '%s' is rebalancing.\n", g.id)
	}
	return rows
}

// An offsetRow is a line of the table of offsets.
type offsetRow struct {
	topic, partition, epoch, current, end, lag string
	member                                     groupMember
}

var noMember = groupMember{id: missingColumn, host: missingColumn, clientID: missingColumn}

// offsetRows are a group's partitions: first those that members have, of who has most first, then those nobody has.
func (c *groupsCommand) offsetRows(g *consumerGroup) ([]offsetRow, error) {
	commits, err := committedBy(c.Admin, g.id)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	place := make(map[client.TopicPartition]committed)
	free := make([]client.TopicPartition, 0, len(commits))
	for _, commit := range commits {
		place[commit.TopicPartition] = commit
		free = append(free, commit.TopicPartition)
	}
	members := slices.Clone(g.members)
	slices.SortStableFunc(members, func(a, b groupMember) int { return len(b.assigned) - len(a.assigned) })
	all := slices.Clone(free)
	for _, m := range members {
		all = append(all, m.assigned...)
		free = slices.DeleteFunc(free, func(p client.TopicPartition) bool { return slices.Contains(m.assigned, p) })
	}
	slices.SortFunc(all, client.ComparePartitions)
	ends, err := c.ListOffsets(slices.Compact(all), client.OffsetSpecs["latest"], false)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	var rows []offsetRow
	add := func(m groupMember, partitions []client.TopicPartition) {
		for _, p := range partitions {
			row := offsetRow{p.Topic, strconv.Itoa(int(p.Partition)), missingColumn, missingColumn, missingColumn, missingColumn, m}
			commit, hasCommit := place[p]
			end, hasEnd := ends[p]
			if hasCommit {
				row.current = strconv.FormatInt(commit.offset, 10)
				if commit.epoch >= 0 {
					row.epoch = strconv.Itoa(int(commit.epoch))
				}
			}
			if hasEnd {
				row.end = strconv.FormatInt(end, 10)
			}
			if hasCommit && hasEnd {
				row.lag = strconv.FormatInt(end-commit.offset, 10)
			}
			rows = append(rows, row)
		}
	}
	for _, m := range members {
		add(m, m.assigned)
	}
	add(noMember, free)
	return rows, nil
}

func printOffsetRows(w io.Writer, group string, rows []offsetRow, verbose bool) {
	var cells [][]string
	for _, r := range rows {
		cells = append(cells, []string{group, r.topic, r.partition, r.epoch, r.current, r.end, r.lag, r.member.id, r.member.host, r.member.clientID})
	}
	printGroupTable(w, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "TOPIC", width: minColumn}, {title: "PARTITION", width: 10, fixed: true},
		{title: "LEADER-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "CURRENT-OFFSET", width: 15, fixed: true},
		{title: "LOG-END-OFFSET", width: 15, fixed: true}, {title: "LAG", width: 15, fixed: true},
		{title: "CONSUMER-ID", width: minColumn}, {title: "HOST", width: minColumn}, {title: "CLIENT-ID"},
	}, cells)
}

// assignmentText is how the verbose table shows partitions: orders:0,1;payments:0.
func assignmentText(partitions []client.TopicPartition) string {
	if len(partitions) == 0 {
		return missingColumn
	}
	var text strings.Builder
	for i, p := range partitions {
		switch {
		case i == 0:
			fmt.Fprintf(&text, "%s:%d", p.Topic, p.Partition)
		case p.Topic == partitions[i-1].Topic:
			fmt.Fprintf(&text, ",%d", p.Partition)
		default:
			fmt.Fprintf(&text, ";%s:%d", p.Topic, p.Partition)
		}
	}
	return text.String()
}

func orMissing(n *int32) string {
	if n == nil {
		return missingColumn
	}
	return strconv.Itoa(int(*n))
}

// printMembers prints who is in the group, who has most partitions first.
func (g *consumerGroup) printMembers(w io.Writer, verbose bool) {
	static, migrating := false, false
	members := slices.Clone(g.members)
	slices.SortStableFunc(members, func(a, b groupMember) int { return len(b.assigned) - len(a.assigned) })
	var rows [][]string
	for _, m := range members {
		instance, upgraded, targetEpoch, target := "", missingColumn, missingColumn, missingColumn
		if m.instance != nil {
			instance = *m.instance
			static = static || instance != ""
		}
		if m.upgraded != nil {
			upgraded = strconv.FormatBool(*m.upgraded)
			migrating = migrating || !*m.upgraded
		}
		if m.hasTarget {
			targetEpoch, target = orMissing(g.assignmentEpoch), assignmentText(m.target)
		}
		rows = append(rows, []string{g.id, m.id, instance, m.host, m.clientID, strconv.Itoa(len(m.assigned)), orMissing(m.epoch), assignmentText(m.assigned), targetEpoch, target, upgraded, ""})
	}
	printGroupTable(w, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "CONSUMER-ID", width: minColumn}, {title: "GROUP-INSTANCE-ID", width: 17, hidden: !static},
		{title: "HOST", width: minColumn}, {title: "CLIENT-ID", width: minColumn}, {title: "#PARTITIONS", width: 15, fixed: true},
		{title: "CURRENT-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "CURRENT-ASSIGNMENT", width: 20, hidden: !verbose},
		{title: "TARGET-EPOCH", width: 15, fixed: true, hidden: !verbose}, {title: "TARGET-ASSIGNMENT", width: 20, hidden: !verbose},
		{title: "UPGRADED", hidden: !verbose || !migrating},
		{hidden: verbose}, // the shorter table ends in a blank
	}, rows)
}

func (g *consumerGroup) printState(w io.Writer, verbose bool) {
	printGroupTable(w, []groupColumn{
		{title: "GROUP", width: minColumn}, {title: "COORDINATOR (ID)", width: 25}, {title: "ASSIGNMENT-STRATEGY", width: 20, fixed: true},
		{title: "STATE", width: 20, fixed: true}, {title: "GROUP-EPOCH", width: 15, fixed: true, hidden: !verbose},
		{title: "TARGET-ASSIGNMENT-EPOCH", width: 25, fixed: true, hidden: !verbose}, {title: "#MEMBERS"},
	}, [][]string{{g.id, g.coordinator.String(), cmp.Or(g.assignor, missingColumn), g.state, orMissing(g.epoch), orMissing(g.assignmentEpoch), strconv.Itoa(len(g.members))}})
}
