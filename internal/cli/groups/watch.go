package groups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const groupLagAbout = `Shows consumer lag: the number of readable records after the committed offset, and how long the oldest of
them has waited.
For a share group, COMMITTED is the start offset, and records that are acknowledged after it do not count.
"~" marks a difference of offsets, shown where counting the records would take too long.
"beyond-end" marks a committed offset beyond the end of the log.
A partition without a committed offset is listed only if the group is stuck on it. The cause and the remedy follow the table.
Any node answers for the whole cluster.
Exit code: 0 success, 1 failure, 2 usage error.`

const groupEventsAbout = `Lists recent group events, oldest first: joins, leaves, timeouts, rebalances with their causes,
out-of-range fetches, and records that reached a share group's delivery limit.
Any node answers for the whole cluster.
Exit code: 0 success, 1 failure, 2 usage error.`

// A showFunc prints the body of a response, and returns how many rows it had.
type showFunc func(out io.Writer, body []byte) (rows int, err error)

// askGroups completes the declaration of a command that shows the answer of an admin route for one group, or for all.
func askGroups(env command.Env, c *cobra.Command, path string, show showFunc) *cobra.Command {
	c.Args = command.ArgsOr(cobra.MaximumNArgs(1), "expected at most one group")
	c.ValidArgsFunction = command.ByPosition(Complete)
	conn := connect.FlagsWithTimeout(c)
	target := conn.AdminTarget()
	asJSON := c.Flags().Bool("json", false, "print the JSON response")
	group := c.Flags().String("group", "", "the `GROUP` to show; same as the GROUP argument")
	c.RunE = func(_ *cobra.Command, words []string) error {
		if err := target.Check(); err != nil {
			return command.Usagef("%v", err)
		}
		query := url.Values{}
		if *group != "" {
			words = append(words, *group)
		}
		switch len(words) {
		case 0:
		case 1:
			query.Set("group", words[0])
		default:
			return command.Usagef("expected at most one group")
		}
		began := time.Now()
		ctx, stop := conn.Start(context.Background())
		defer stop()
		body, status, err := target.Get(ctx, path, query)
		switch {
		case err != nil:
		case status != http.StatusOK:
			err = errors.New(strings.TrimSpace(string(body)))
		case *asJSON:
			if _, err = env.Stdout.Write(body); err == nil {
				err = client.Incomplete(body)
			}
			if err == nil && query.Has("group") && len(groupsIn(body)) == 0 {
				err = requireGroup(ctx, target, words[0])
			}
		case query.Has("group") && len(groupsIn(body)) == 0 && client.Incomplete(body) == nil:
			if err = requireGroup(ctx, target, words[0]); err == nil {
				fmt.Fprintf(env.Stderr, "no data for group %s yet\n", command.Printable(words[0]))
			}
		default:
			var rows int
			if rows, err = show(env.Stdout, body); err == nil {
				err = client.Incomplete(body)
			}
			if err == nil && rows == 0 {
				fmt.Fprintln(env.Stderr, "no data for any group yet")
			}
		}
		if err != nil {
			return target.Diagnose(ctx, began, err)
		}
		return nil
	}
	return c
}

// groupsIn lists the groups of the rows in a response of /groups/lag or /groups/events.
func groupsIn(body []byte) (names []string) {
	var answer struct{ Partitions, Stuck []struct{ Group string } }
	if json.Unmarshal(body, &answer) != nil && json.Unmarshal(body, &answer.Partitions) != nil {
		return nil // client.Incomplete reports it
	}
	for _, row := range slices.Concat(answer.Partitions, answer.Stuck) {
		names = append(names, row.Group)
	}
	return names
}

// requireGroup fails if a group has neither offsets nor events. The admin listener has no list of groups.
func requireGroup(ctx context.Context, target *connect.AdminTarget, id string) error {
	var names []string
	for _, query := range []url.Values{{"group": {id}}, nil} { // the answers about all groups may be cut short
		for _, path := range []string{"/groups/lag", "/groups/events"} {
			body, _, err := target.Get(ctx, path, query)
			if err != nil {
				return err
			}
			if names = append(names, groupsIn(body)...); slices.Contains(names, id) {
				return nil
			}
		}
	}
	return noSuchGroup(names, id)
}

// groupLag is `quire group lag`.
func groupLag(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "lag [GROUP]",
		Short:   "show consumer lag in records and seconds",
		Long:    groupLagAbout,
		Example: "  quire group lag\n  quire group lag billing",
	}
	return askGroups(env, c, "/groups/lag", showLag)
}

// A lagRow is a partition in the answer of /groups/lag.
type lagRow struct {
	Group, Topic                                string
	Partition                                   int32
	Committed, LogStartOffset, LastStableOffset int64
	LogEndOffset                                *int64
	Records                                     int64
	Exact                                       bool
	Seconds                                     float64
	WaitSeconds                                 *float64 // nil if nothing is unread, or the leader runs Kafka
}

func showLag(out io.Writer, body []byte) (int, error) {
	var answer struct {
		Partitions []lagRow
		Stuck      []admin.Stuck
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return 0, err
	}
	rows := answer.Partitions
	for _, s := range answer.Stuck {
		if u := s.Unread; s.Committed < 0 {
			rows = append(rows, lagRow{
				s.Group, s.Topic, s.Partition, s.Committed,
				u.LogStart, u.LastStable, &u.LogEnd, u.Records, u.Exact, u.Seconds, u.WaitSeconds,
			})
		}
	}
	slices.SortStableFunc(rows, func(a, b lagRow) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var table [][]string
	for _, p := range rows {
		table = append(table, p.cells())
	}
	command.WriteTable(out, []string{"GROUP", "TOPIC", "PARTITION", "COMMITTED", "LOG-START", "LAST-STABLE", "LAG", "BEHIND"}, table)
	writeStuck(out, answer.Stuck)
	return len(rows), nil
}

func (p lagRow) cells() []string {
	committed, lag := strconv.FormatInt(p.Committed, 10), strconv.FormatInt(p.Records, 10)
	if p.Committed < 0 {
		committed = "-"
	}
	if !p.Exact {
		lag = "~" + lag
	}
	if p.LogEndOffset != nil && p.Committed > *p.LogEndOffset {
		lag = beyondEndCell
	}
	behind := time.Duration(*cmp.Or(p.WaitSeconds, &p.Seconds) * float64(time.Second)).Round(time.Millisecond)
	return []string{
		p.Group, p.Topic, strconv.Itoa(int(p.Partition)), committed,
		strconv.FormatInt(p.LogStartOffset, 10), strconv.FormatInt(p.LastStableOffset, 10), lag, behind.String(),
	}
}

// groupEvents is `quire group events`.
func groupEvents(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "events [GROUP]",
		Short:   "list joins, leaves and rebalances with their causes",
		Long:    groupEventsAbout,
		Example: "  quire group events billing",
	}
	return askGroups(env, c, "/groups/events", showEvents)
}

func showEvents(out io.Writer, body []byte) (int, error) {
	var answer []struct {
		Time                                         time.Time
		Group, Kind, Member, Instance, Cause, Client string
		Generation                                   int32
		Count                                        int
		Topic                                        string
		Partition                                    int32
		Position, Skipped                            int64
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return 0, err
	}
	for _, e := range answer {
		line := []string{e.Time.UTC().Format("2006-01-02T15:04:05.000Z")}
		for _, word := range []string{e.Group, e.Kind, e.Member, e.Instance} {
			if word != "" {
				line = append(line, word)
			}
		}
		partition := client.TopicPartition{Topic: e.Topic, Partition: e.Partition}
		if e.Kind == "delivery limit" {
			line = append(line, fmt.Sprintf("%s at %s offset %d", command.Count(int64(e.Count), "record"), partition, e.Position))
		} else if e.Topic != "" {
			skipped := command.Count(e.Skipped, "offset")
			line = append(line, fmt.Sprintf("client %s at %s offset %d, %s skipped", e.Client, partition, e.Position, skipped))
			if e.Count > 1 {
				line = append(line, fmt.Sprintf("(%d times)", e.Count))
			}
		} else {
			line = append(line, fmt.Sprintf("generation %d", e.Generation))
			if e.Count > 0 {
				line = append(line, command.Count(int64(e.Count), "offset"))
			}
		}
		if e.Cause != "" {
			line = append(line, "- "+e.Cause)
		}
		fmt.Fprintln(out, command.Printable(strings.Join(line, "  ")))
	}
	return len(answer), nil
}
