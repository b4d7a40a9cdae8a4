package topics

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const listAbout = `Lists the topics that you may describe.`

// List is `quire topic list`.
func List(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list [--internal]",
		Short:   "list topics",
		Long:    listAbout,
		Example: "  quire topic list",
		Args:    command.NoArgs,
	}
	conn := connect.FlagsWithTimeout(c)
	internal := c.Flags().Bool("internal", false, "include internal topics")
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		return conn.Report(func(ctx context.Context, a *client.Admin) error {
			meta, err := a.Metadata(ctx, "listTopics", nil)
			if err != nil {
				return err
			}
			type listed struct {
				Name       string `json:"name"`
				Partitions int    `json:"partitions"`
				Replicas   int    `json:"replicationFactor"`
				Internal   bool   `json:"internal"`
			}
			all := []listed{}
			for _, t := range meta.Topics {
				if t.Topic != nil && len(t.Partitions) > 0 && (*internal || !t.IsInternal) {
					all = append(all, listed{*t.Topic, len(t.Partitions), len(t.Partitions[0].Replicas), t.IsInternal})
				}
			}
			slices.SortFunc(all, func(a, b listed) int { return cmp.Compare(a.Name, b.Name) })
			if *asJSON {
				return command.WriteJSON(env.Stdout, all)
			}
			var rows [][]string
			for _, t := range all {
				rows = append(rows, []string{t.Name, strconv.Itoa(t.Partitions), strconv.Itoa(t.Replicas)})
			}
			command.WriteTable(env.Stdout, []string{"TOPIC", "PARTITIONS", "REPLICAS"}, rows)
			return nil
		})
	}
	return c
}
