package rest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// offsetsMax bounds the committed offsets that one request looks at.
	offsetsMax   = 100_000
	summariesMax = 100
	// measuredMax bounds the groups of a broker whose lag is read to sort a list.
	measuredMax    = 1000
	groupsAtOnce   = 8
	groupEventsMax = 500
)

func noGroup(id string) error {
	return notFound("group %q does not exist; it may have been deleted", id)
}

type groupRow struct {
	ID    string `json:"id"`
	Type  string `json:"type"`
	State string `json:"state"`
}

type groupList struct {
	Gaps
	Total  int        `json:"total"`
	Groups []groupRow `json:"groups"`
}

// coordinated lists the groups of this broker that the caller may see.
func (c *call) coordinated(want func(id string) bool) (all []groupRow, _ error) {
	if err := c.reserveAbout(groupListBytes); err != nil {
		return nil, err
	}
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		if want(g.Group) {
			all = append(all, groupRow{g.Group, strings.ToLower(g.GroupType), g.GroupState})
		}
	}
	return all, kafkaError(resp.ErrorCode, nil)
}

func listGroups(c *call) (any, error) {
	by := c.choice("sort", "id", "state", "type", "memberCount", "lagRecords", "lagSeconds", "waitSeconds")
	share := func() ([]groupSummary, error) {
		rows, err := c.coordinated(c.searched())
		measures := by == "memberCount" || by == "lagRecords" || by == "lagSeconds" || by == "waitSeconds"
		if measures && len(rows) > measuredMax {
			measures, err = false, fmt.Errorf("broker %d has more than %d groups, so its groups are not sorted: narrow the search", c.node.ID, measuredMax)
		}
		all, failed := c.summaries(rows, measures)
		return all, cmp.Or(err, failed)
	}
	return gatherGroups(c, share, func(all []groupSummary, gaps Gaps) (any, error) {
		slices.SortFunc(all, func(a, b groupSummary) int { return cmp.Compare(a.ID, b.ID) })
		order(c, all, func(a, b groupSummary) int { return compareGroups(by, &a, &b) })
		list := groupList{gaps, len(all), []groupRow{}}
		for _, g := range page(c, all) {
			list.Groups = append(list.Groups, g.groupRow)
		}
		return list, c.invalid
	})
}

// compareGroups puts the largest number first.
func compareGroups(by string, a, b *groupSummary) int {
	switch by {
	case "state":
		return cmp.Compare(a.State, b.State)
	case "type":
		return cmp.Compare(a.Type, b.Type)
	case "memberCount":
		return cmp.Compare(b.MemberCount, a.MemberCount)
	case "lagRecords":
		return cmp.Compare(b.LagRecords, a.LagRecords)
	case "lagSeconds":
		return cmp.Compare(b.LagSeconds, a.LagSeconds)
	case "waitSeconds":
		return cmp.Compare(b.WaitSeconds, a.WaitSeconds)
	}
	return cmp.Compare(a.ID, b.ID)
}

// summaries has the members and the lag only if measures is set, and only of the groups that the caller may describe.
func (c *call) summaries(rows []groupRow, measures bool) ([]groupSummary, error) {
	all := make([]groupSummary, len(rows))
	var working errgroup.Group
	working.SetLimit(groupsAtOnce)
	for i, row := range rows {
		if all[i].groupRow = row; measures && c.session.Has(acl.Describe, acl.Group, row.ID) {
			working.Go(func() error {
				if c.ctx.Err() == nil {
					all[i] = c.detail(row).groupSummary
				}
				return c.ctx.Err()
			})
		}
	}
	if err := working.Wait(); err != nil {
		return nil, err
	}
	return all, nil
}

type groupSummary struct {
	groupRow
	MemberCount int      `json:"memberCount"`
	Topics      []string `json:"topics"`
	LagRecords  int64    `json:"lagRecords"`
	LagSeconds  float64  `json:"lagSeconds"`
	WaitSeconds float64  `json:"waitSeconds"`
	LagComplete bool     `json:"lagComplete"`
	// Uncommitted counts the assigned partitions without a committed offset, whose lag is unknown. They hold UncommittedRecords,
	// which is -1 if a leader did not say.
	Uncommitted        int   `json:"uncommittedPartitions"`
	UncommittedRecords int64 `json:"uncommittedRecords"`
	StuckPartitions    int   `json:"stuckPartitions"`
}

type groupDetail struct {
	Gaps
	groupSummary
	Coordinator int32            `json:"coordinator"`
	Assignor    string           `json:"assignor"`
	Members     []member         `json:"members"`
	Offsets     []admin.GroupLag `json:"offsets"`
	Stuck       []admin.Stuck    `json:"stuck,omitempty"`
	// DeadLetterTopic is that of a share group, if the caller may see it.
	DeadLetterTopic string     `json:"deadLetterTopic,omitempty"`
	Allowed         []string   `json:"allowed"`
	LagHistory      []lagPoint `json:"lagHistory,omitempty"`
}

func (c *call) detail(row groupRow) *groupDetail {
	awaitMembers := c.startMembers(row) // both may wait for a commit, so they run side by side
	offsets, complete := c.node.Admin.Lag.GroupLags(offsetsMax, row.ID)
	g := awaitMembers()
	g.MemberCount, g.Offsets, g.LagComplete = len(g.Members), offsets, complete
	if !complete {
		g.Missing = append(g.Missing, "the leaders of some partitions do not answer, or the group is still loading")
	}
	// The empty id is a valid group, but stands for all groups in GroupLags.
	g.Offsets = slices.DeleteFunc(g.Offsets, func(l admin.GroupLag) bool { return l.Group != g.ID || !c.seesTopic(l.Topic) })
	for _, l := range g.Offsets {
		g.LagRecords, g.LagSeconds, g.Topics = g.LagRecords+l.Records, max(g.LagSeconds, l.Seconds), append(g.Topics, l.Topic)
		g.WaitSeconds = max(g.WaitSeconds, l.Waited())
	}
	c.addUncommitted(g)
	if len(g.Members) > 0 && g.Type != "share" {
		hides := func(s admin.Stuck) bool { return s.Group != g.ID || !c.seesTopic(s.Topic) }
		g.Stuck = slices.DeleteFunc(c.node.Admin.Lag.FindStuck(g.ID, g.Offsets), hides)
		g.StuckPartitions = len(g.Stuck)
	}
	slices.Sort(g.Topics)
	g.Topics = slices.Compact(g.Topics)
	if topic := deadletter.Topic(c.img, g.ID); g.Type == "share" && deadletter.Enabled(c.img, g.ID) && c.seesTopic(topic) {
		g.DeadLetterTopic = topic
	}
	return g
}

// addUncommitted accounts for the partitions that members are assigned, and for which the group has no offset.
func (c *call) addUncommitted(g *groupDetail) {
	if !g.LagComplete || g.Type == "streams" { // its members are assigned tasks
		return
	}
	seen := map[storage.TopicPartition]bool{}
	for _, l := range g.Offsets {
		seen[storage.TopicPartition{Topic: l.Topic, Partition: l.Partition}] = true
	}
	var places []admin.Place
	for _, m := range g.Members {
		for name, partitions := range m.Assignment {
			for _, n := range partitions {
				tp, t := storage.TopicPartition{Topic: name, Partition: n}, c.img.Topic(name)
				if !seen[tp] && t != nil && n >= 0 && int(n) < len(t.Partitions) {
					seen[tp], places = true, append(places, admin.Place{Topic: t, Partition: n})
					g.Topics = append(g.Topics, name)
				}
			}
		}
	}
	unread := c.node.Admin.Lag.UnreadAt(places)
	for _, u := range unread {
		g.UncommittedRecords += u.Records
	}
	if len(unread) < len(places) {
		g.UncommittedRecords = -1
	}
	g.Uncommitted, g.LagComplete = len(places), g.UncommittedRecords == 0
}

func (c *call) askedGroup() (*groupDetail, error) {
	rows, err := c.coordinated(func(id string) bool { return id == c.group() })
	if len(rows) == 0 {
		return nil, cmp.Or(err, c.checkCurrentCoordinator(c.group()), noGroup(c.group()))
	}
	return c.detail(rows[0]), nil
}

// checkCurrentCoordinator fails if this broker may have been replaced as a group's coordinator. It then lists none of those groups.
func (c *call) checkCurrentCoordinator(group string) error {
	t := c.img.Topic(coordinator.OffsetsTopic)
	if t == nil {
		return nil
	}
	if p := c.node.Replicas.Partition(t.Name, coordinator.PartitionFor(t, group)); p != nil && p.MayBeReplaced() {
		return kafkaError(kerr.NotCoordinator.Code, nil)
	}
	return nil
}

func describeGroup(c *call) (any, error) {
	g, err := c.askedGroup()
	if err == nil {
		g.Allowed = c.allowed(acl.Group, g.ID)
		g.LagHistory = c.lags.of(g.ID, slices.DeleteFunc(slices.Clone(g.Topics), func(t string) bool { return !c.seesTopic(t) }))
	}
	return g, err
}

// summarizeGroups is separate from the list, because lag is read from logs and other brokers.
func summarizeGroups(c *call) (any, error) {
	ids := c.query["id"]
	if len(ids) > summariesMax {
		return nil, badRequest("expected at most %d ids, got %d", summariesMax, len(ids))
	}
	share := func() ([]groupSummary, error) {
		rows, err := c.coordinated(func(id string) bool { return slices.Contains(ids, id) && c.session.Has(acl.Describe, acl.Group, id) })
		all, failed := c.summaries(rows, true)
		return all, cmp.Or(failed, err)
	}
	return gatherGroups(c, share, groupsOf)
}

type groupsAnswer[T any] struct {
	Gaps
	Groups []T `json:"groups"`
}

func groupsOf[T any](all []T, gaps Gaps) (any, error) { return groupsAnswer[T]{gaps, all}, nil }

func listCommits(c *call) (any, error) {
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	only := int32(c.number("partition", -1, 0, int64(len(topic.Partitions)-1)))
	share := func() ([]admin.Position, error) {
		all, err := c.node.Admin.Lag.Positions(topic)
		return slices.DeleteFunc(all, func(p admin.Position) bool {
			return only >= 0 && p.Partition != only || !c.session.Has(acl.Describe, acl.Group, p.Group)
		}), err
	}
	return gatherGroups(c, share, func(all []admin.Position, gaps Gaps) (any, error) {
		slices.SortFunc(all, func(a, b admin.Position) int {
			return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Partition, b.Partition))
		})
		return groupsOf(all, gaps)
	})
}

func listGroupEvents(c *call) (any, error) {
	all := slices.DeleteFunc(c.node.Admin.EventsOfGroup(acl.NewContext(c.ctx, c.session), c.group()), func(e admin.GroupEvent) bool { return e.Group != c.group() })
	slices.Reverse(all)
	return map[string]any{"events": all[:min(len(all), groupEventsMax)]}, nil
}

func deleteGroup(c *call) (any, error) {
	resp, err := (&kmsg.DeleteGroupsRequest{Groups: []string{c.group()}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Groups[0].ErrorCode, nil)
}

// gatherGroups is gather for the coordinators, which answer only between their writes.
func gatherGroups[T any](c *call, share func() ([]T, error), join func([]T, Gaps) (any, error)) (any, error) {
	return gather(c, c.img.Topic(coordinator.OffsetsTopic), unlessDiskHangs(c, share), join)
}
