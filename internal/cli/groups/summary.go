package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const groupDescribeAbout = `Shows the state, offsets and members of a consumer, share or streams group.
LAG is the number of records left to read, as in quire group lag.
With Kafka, or if the cluster cannot count them, it is the end offset minus the committed offset.
If a partition's leader is missing, it shows the rest, names the partition, and exits with 1.
For a share group, COMMITTED is the start offset.
A partition without a committed offset has no lag; its records are counted separately.
If the group is stuck on a partition, it names the client and the record, and shows how to read and to skip that.`

// A groupSummary is what `quire group describe` shows. What is not known is nil.
type groupSummary struct {
	listedGroup
	totalLag
	Partitions []partitionSummary `json:"partitions"`
	Members    []memberSummary    `json:"members"`
	Throttled  []admin.Finding    `json:"throttled,omitempty"`

	stuck []admin.Stuck
}

// findQuotas looks for quotas that hold the members back. Kafka does not know them.
func (s *groupSummary) findQuotas(ctx context.Context, a *client.Admin) {
	if len(s.Members) == 0 || s.Lag == nil || *s.Lag == 0 {
		return
	}
	all := connect.AskApplications(ctx, a.QueryAdmin, s.Name).Findings
	s.Throttled = slices.DeleteFunc(all, func(f admin.Finding) bool { return f.Kind != findings.Throttled })
}

type partitionSummary struct {
	Topic     string          `json:"topic"`
	Partition int32           `json:"partition"`
	Committed *int64          `json:"committed"`
	End       *int64          `json:"endOffset"`
	Lag       *int64          `json:"lag"`
	Stuck     *findings.Stall `json:"stuck,omitempty"`
}

func (p partitionSummary) id() client.TopicPartition {
	return client.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

func (p partitionSummary) beyondEnd() bool { return p.Lag != nil && *p.Lag < 0 }

type memberSummary struct {
	ID       string             `json:"id"`
	Instance *string            `json:"instanceId"`
	Client   string             `json:"clientId"`
	Host     string             `json:"host"`
	Assigned map[string][]int32 `json:"assigned"`
	text     string             // of Assigned
}

// instanceID is "" for a dynamic member.
func (m memberSummary) instanceID() string {
	if m.Instance == nil {
		return ""
	}
	return *m.Instance
}

func groupDescribe(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "describe GROUP",
		Short:             "show a group's members, offsets and lag",
		Long:              groupDescribeAbout,
		Example:           "  quire group describe billing",
		Args:              command.Args(1, 1, "a group"),
		ValidArgsFunction: command.ByPosition(Complete),
	}
	conn := connect.FlagsWithTimeout(c)
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		return conn.Report(func(ctx context.Context, a *client.Admin) error {
			s, err := loadNamedGroup(ctx, a, words[0])
			if err != nil {
				return client.Needs(err, "Describe on group "+words[0]+" and on its topics")
			}
			missing := measureLag(ctx, a, s)
			s.findQuotas(ctx, a)
			if *asJSON {
				return errors.Join(command.WriteJSON(env.Stdout, s), missing)
			}
			s.write(env.Stdout)
			return missing
		})
	}
	return c
}

// findGroup looks up a group of any type. The error for a typo suggests a name.
func findGroup(ctx context.Context, a *client.Admin, id string) (listedGroup, error) {
	all, err := listedGroups(ctx, a)
	if err != nil {
		return listedGroup{}, err
	}
	return pickGroup(ctx, a, all, id)
}

// pickGroup is findGroup in a list that is sorted by name.
func pickGroup(ctx context.Context, a *client.Admin, all []listedGroup, id string) (listedGroup, error) {
	if i, ok := slices.BinarySearchFunc(all, id, func(g listedGroup, id string) int { return cmp.Compare(g.Name, id) }); ok {
		return all[i], nil
	}
	// The list leaves out what the user may not see.
	if _, err := a.DescribeConsumerGroup(ctx, id); err != nil && !client.Is(err, kerr.GroupIDNotFound) {
		return listedGroup{}, err
	}
	var names []string
	for _, g := range all {
		names = append(names, g.Name)
	}
	return listedGroup{}, noSuchGroup(names, id)
}

// loadNamedGroup returns a group's members and committed offsets. It does not need the coordinators of other groups.
func loadNamedGroup(ctx context.Context, a *client.Admin, id string) (*groupSummary, error) {
	groups, missing, err := a.ReachableGroups(ctx)
	if missing != nil {
		err = a.CheckCoordinator(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	listed, err := pickGroup(ctx, a, sortedGroups(groups), id)
	if err != nil {
		return nil, err
	}
	return loadGroups(ctx, a, []listedGroup{listed}).summary(listed)
}

func (s *groupSummary) write(w io.Writer) {
	fmt.Fprintf(w, "Group %s (%s) is %s. %s\n", command.Printable(s.Name), s.Type, s.State, s.headline())
	var partitions, members [][]string
	for _, p := range s.Partitions {
		partitions = append(partitions, []string{
			p.Topic, strconv.Itoa(int(p.Partition)), command.Cell(p.Committed), command.Cell(p.End), command.Cell(p.Lag),
		})
	}
	header := []string{"MEMBER", "CLIENT-ID", "HOST", "PARTITIONS"}
	anyStatic := slices.ContainsFunc(s.Members, func(m memberSummary) bool { return m.instanceID() != "" })
	if anyStatic {
		header = slices.Insert(header, 1, "INSTANCE-ID")
	}
	for _, m := range s.Members {
		row := []string{m.ID, m.Client, m.Host, m.text}
		if anyStatic {
			row = slices.Insert(row, 1, cmp.Or(m.instanceID(), "-"))
		}
		members = append(members, row)
	}
	if partitions != nil {
		fmt.Fprintln(w)
		command.WriteTable(w, []string{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG"}, partitions)
	}
	if slices.ContainsFunc(s.Partitions, partitionSummary.beyondEnd) {
		fmt.Fprintln(w, "\nA negative lag is an offset beyond the log's end, so the group may skip new records. quire group reset moves it back.")
	}
	writeStuck(w, s.stuck)
	connect.WriteApplications(w, admin.ApplicationReport{Findings: s.Throttled})
	if members != nil {
		fmt.Fprintln(w)
		command.WriteTable(w, header, members)
	}
}
