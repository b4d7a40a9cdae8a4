package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const groupListAbout = `Lists the classic, consumer, share and streams groups that you may describe, with their members and their lag as in
quire group describe. "-" is a value that is not known, such as the lag of a group that has never committed. ">=" marks a lag
that leaves out some partitions. "beyond-end" marks a committed offset beyond the end of a log.
If a coordinator or a leader is missing, it shows the rest, names what is missing, and exits with 1.`

// A listedGroup is a group as ListGroups returns it.
type listedGroup struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Protocol string `json:"protocol"`
	State    string `json:"state"`
}

// A groupRow is a row of `quire group list`. What is not known is nil.
type groupRow struct {
	listedGroup
	MemberCount *int64 `json:"memberCount"`
	totalLag
}

func groupList(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "list groups of every type",
		Long:    groupListAbout,
		Example: "  quire group list",
		Args:    command.NoArgs,
	}
	conn, asJSON := connect.FlagsWithTimeout(c), command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		return conn.Report(func(ctx context.Context, a *client.Admin) error {
			groups, missing, err := a.ReachableGroups(ctx)
			if err != nil {
				return err
			}
			rows, skipped, err := groupRows(ctx, a, sortedGroups(groups))
			if skipped != nil {
				fmt.Fprintln(env.Stderr, "Warning: some members or lags are not known:", command.Printable(skipped.Error()))
			}
			missing = errors.Join(missing, err)
			if *asJSON {
				return errors.Join(command.WriteJSON(env.Stdout, rows), missing)
			}
			var table [][]string
			for _, g := range rows {
				table = append(table, []string{g.Name, g.Type, g.State, command.Cell(g.MemberCount), g.cell()})
			}
			command.WriteTable(env.Stdout, []string{"GROUP", "TYPE", "STATE", "MEMBERS", "LAG"}, table)
			return missing
		})
	}
	return c
}

// groupRows returns a row for every group. skipped is about the first group that is gone, is denied or has no consumers' protocol.
func groupRows(ctx context.Context, a *client.Admin, groups []listedGroup) (rows []groupRow, skipped, failure error) {
	summaries := make([]*groupSummary, 0, len(groups)) // nil: not described
	for some := range slices.Chunk(groups, groupsPerLoad) {
		if deadline.Left(ctx) < a.APITimeout/4 { // the rest is for the lag
			failure = cmp.Or(failure, errors.New("the time was over before all groups were described; --timeout allows more"))
			break
		}
		loaded := loadGroups(ctx, a, some)
		for _, g := range some {
			s, err := loaded.summary(g)
			if cannotBeDescribed(err) {
				skipped = cmp.Or(skipped, fmt.Errorf("group %s: %w", g.Name, err))
			} else if err != nil {
				failure = cmp.Or(failure, fmt.Errorf("group %s: %w", g.Name, err))
			}
			summaries = append(summaries, s)
		}
	}
	described := slices.DeleteFunc(slices.Clone(summaries), func(s *groupSummary) bool { return s == nil })
	failure = errors.Join(failure, measureLag(ctx, a, described...))
	rows = make([]groupRow, len(groups))
	for i, g := range groups {
		rows[i].listedGroup = g
	}
	for i, s := range summaries {
		if s != nil {
			rows[i].MemberCount, rows[i].totalLag = new(int64(len(s.Members))), s.totalLag
		}
	}
	return rows, skipped, failure
}

func listedGroups(ctx context.Context, a *client.Admin) ([]listedGroup, error) {
	groups, err := a.ListGroups(ctx, kmsg.NewPtrListGroupsRequest())
	return sortedGroups(groups), err
}

func sortedGroups(groups []kmsg.ListGroupsResponseGroup) (all []listedGroup) {
	for _, g := range groups {
		all = append(all, listedGroup{g.Group, strings.ToLower(g.GroupType), g.ProtocolType, g.GroupState})
	}
	slices.SortFunc(all, func(a, b listedGroup) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
