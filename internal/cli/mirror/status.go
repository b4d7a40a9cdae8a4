package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

const statusAbout = `Shows the state and the lag of each mirrored topic, and why one has stopped.
The lag in seconds is how far the copy is behind: it has all records that the source had that many seconds ago.
It needs only the target. With --from, it reads the lag in records from the source, also while no mirror runs.`

// Status is `quire mirror status`.
func Status(env command.Env) *cobra.Command {
	c := &mirrorCommand{env: env, Command: &cobra.Command{
		Use:     "status [--from SOURCE] [--json]",
		Short:   "show the lag of each mirrored topic",
		Long:    statusAbout,
		Example: "  quire mirror status --bootstrap-server quire:9092",
		Args:    command.Args(0, 0, ""),
	}}
	c.target, c.source = connect.FlagsWithTimeout(c.Command), connect.SourceFlags(c.Flags())
	asJSON := command.JSONFlag(c.Command)
	c.RunE = func(*cobra.Command, []string) error {
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			s, err := mirror.ReadStatus(ctx, source, target)
			if err != nil {
				return err
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, s)
			}
			c.showStatus(s)
			return nil
		})
	}
	return c.Command
}

func (c *mirrorCommand) showStatus(s mirror.Status) {
	switch {
	case s.Running:
		c.say("A mirror from %s (cluster %s) is running as %s.", s.From, s.Source, s.Process)
	case !s.LastSeen.IsZero():
		c.say("No mirror is running. The last one copied from %s (cluster %s) until %s.", s.From, s.Source, formatTime(s.LastSeen))
	case len(s.Topics) == 0:
		c.say("This cluster has no mirrored topics. Start a mirror with quire mirror run --from HOST:PORT.")
	}
	if s.Home == "target" {
		c.say("This is the home cluster: its topics keep their configs and records, whatever the source deletes.")
	}
	c.showTopics(s.Topics)
	c.warn(s.Warnings)
}

func (c *mirrorCommand) showTopics(topics []mirror.TopicStatus) {
	var rows [][]string
	for _, t := range topics {
		seconds := "-"
		if t.LagSeconds != nil {
			seconds = fmt.Sprintf("%.1f", *t.LagSeconds)
		}
		rows = append(rows, []string{t.Topic, strconv.Itoa(t.Partitions), t.State, command.Cell(t.LagRecords), seconds})
	}
	if len(rows) > 0 {
		command.WriteTable(c.env.Stdout, []string{"TOPIC", "PARTITIONS", "STATE", "LAG-RECORDS", "LAG-SECONDS"}, rows)
	}
	for _, reason := range reasonsOf(topics) {
		c.say("%s", reason)
	}
}

// reasonsOf returns a line for each reason, with the topics that have it.
func reasonsOf(topics []mirror.TopicStatus) (lines []string) {
	names := map[string][]string{}
	for _, t := range topics {
		text := t.Reason
		if t.Fix != "" {
			text += ". What to do: " + t.Fix
		}
		if text != "" {
			names[text] = append(names[text], t.Topic)
		}
	}
	for text, names := range names {
		lines = append(lines, units.Some(names)+": "+text)
	}
	slices.Sort(lines)
	return lines
}
