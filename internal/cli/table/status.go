package table

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/transfer"
)

const statusAbout = `Shows the size of each table, and how far it is behind its topic.
For a compacted topic, it prints the query for each key's current row.
It exits with 1 if a table is stopped or damaged, has an erase request to apply, or the cluster does not answer.`

// A tableStatus is an element of the JSON report.
type tableStatus struct {
	tables.Status
	Group        string `json:"group"`
	CurrentQuery string `json:"current_query,omitempty"`
}

func status(env command.Env) *cobra.Command {
	c := newCommand(env, &cobra.Command{
		Use:     "status URL [--topics PATTERN] [--json]",
		Short:   "show the tables, and how far each is behind",
		Long:    statusAbout,
		Example: "  quire table status s3://lake/kafka",
	}, "show only the tables that match this `PATTERN`")
	asJSON := command.JSONFlag(c.Command)
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		return c.connect(func(ctx context.Context, _ *client.Admin, cluster *transfer.Cluster) error {
			all, err := c.statusOfAll(ctx, cluster)
			if err != nil {
				return err
			}
			return c.printStatus(all, *asJSON)
		})
	}
	return c.Command
}

func (c *tableCommand) statusOfAll(ctx context.Context, cluster *transfer.Cluster) (all []tableStatus, _ error) {
	names, err := c.chosenTables(ctx)
	if err != nil {
		return nil, err
	}
	var silence error // of the cluster, which is then not asked about each further table
	for _, name := range names {
		s := tableStatus{Status: tables.Status{Topic: name}, Group: tables.GroupOf(c.store)}
		snapshot, err := tables.Read(ctx, c.store, name)
		if err == nil && silence != nil {
			s.Status, err = snapshot.Status(), silence
		} else if err == nil {
			s.Status, err = snapshot.StatusIn(ctx, cluster)
		}
		if client.IsTransient(err) && cluster.Unanswered() > 0 {
			silence = err
		}
		if err != nil {
			s.Problem = strings.TrimPrefix(s.Problem+"; "+err.Error(), "; ")
		}
		if s.Compacted {
			s.CurrentQuery = currentQuery(s.Location)
		}
		all = append(all, s)
	}
	return all, nil
}

// currentQuery is for DuckDB. Like compaction, it compares keys within a partition.
func currentQuery(location string) string {
	return "SELECT * FROM iceberg_scan('" + strings.ReplaceAll(location, "'", "''") + "') " +
		"QUALIFY row_number() OVER (PARTITION BY _partition_id, _key, _key_raw ORDER BY _offset DESC) = 1 AND NOT _tombstone"
}

func (c *tableCommand) printStatus(all []tableStatus, asJSON bool) error {
	if asJSON {
		if err := command.WriteJSON(c.env.Stdout, all); err != nil {
			return err
		}
	} else {
		c.printTables(all)
	}
	failed := 0
	for _, s := range all {
		if s.Problem != "" {
			failed++
			c.complain(s.Topic, s.Problem)
		}
	}
	if failed > 0 {
		return errors.New(command.Count(int64(failed), "table") + " had a problem")
	}
	return nil
}

func (c *tableCommand) printTables(all []tableStatus) {
	var rows [][]string
	for _, s := range all {
		if s.Location == "" {
			continue
		}
		keep, lag := "forever", command.Cell(s.Lag)
		if s.KeepMs >= 0 {
			keep = units.FormatDuration(time.Duration(s.KeepMs) * time.Millisecond)
		}
		if s.TopicDeleted {
			lag = "topic deleted"
		}
		rows = append(rows, []string{
			s.Topic, fmt.Sprint(s.Rows), strconv.Itoa(s.Files), units.FormatSize(s.Bytes), keep, s.Committed.Format(time.RFC3339), lag,
		})
	}
	command.WriteTable(c.env.Stdout, []string{"TABLE", "ROWS", "FILES", "SIZE", "KEEP", "COMMITTED", "LAG"}, rows)
	c.say("The group %s shows their offsets.", tables.GroupOf(c.store))
	for _, s := range all {
		if flags := s.Content.String(); flags != "" {
			c.say("Table %s is written with %s.", s.Topic, flags)
		}
		if s.Compacted {
			c.say("Topic %s is compacted. This query gives each key's current row:", s.Topic)
			c.say("  %s", s.CurrentQuery)
		}
		if !s.TombstonesMissed.IsZero() {
			c.say("It can show keys that were deleted after %s, when the table fell behind by more than delete.retention.ms. "+
				"A new table would not.", s.TombstonesMissed.Format(time.RFC3339))
		}
		if s.Compacted && s.KeepMs >= 0 {
			c.say("It lacks the keys whose last row is older than --keep.")
		}
	}
}
