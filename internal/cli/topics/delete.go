package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/schemaregistry"
)

const deleteAbout = `Deletes topics and their records, after asking. Names are never patterns.
If one is unknown or internal, nothing is deleted.`

const schemasWarning = schemaregistry.Topic + ` holds all schemas of the schema registry. Unless you restore it from a backup,
the registry gives their ids to other schemas, and existing records are then read with the wrong ones.`

// Delete is `quire topic delete`.
func Delete(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "delete TOPIC...",
		Short:             "delete topics",
		Long:              deleteAbout,
		Example:           "  quire topic delete orders",
		Args:              command.Args(1, -1, "a topic"),
		ValidArgsFunction: connect.CompleteTopics,
	}
	conn := connect.FlagsWithTimeout(c)
	yes := command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, names []string) error {
		names = slices.Compact(slices.Sorted(slices.Values(names)))
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			want := declared.NewPartial()
			for _, name := range names {
				t, err := connect.Topic(ctx, a, name)
				if err != nil {
					return err
				}
				if t.IsInternal {
					return fmt.Errorf("%s is an internal topic, which holds the state of groups or transactions; "+
						"it cannot be deleted here", name)
				}
				want.Topics[name] = declared.Topic{Absent: true}
			}
			if *dryRun {
				return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, false)
			}
			if !*yes {
				question := fmt.Sprintf("Delete %s from %s?", strings.Join(names, ", "), a.Address())
				if slices.Contains(names, schemaregistry.Topic) {
					question = schemasWarning + "\n" + question
				}
				if err := connect.ConfirmChange(ctx, env, a, want, question); err != nil {
					return err
				}
			}
			failed, err := a.DeleteTopics(ctx, names)
			if err != nil {
				return err
			}
			var failures []error
			for _, name := range names {
				if i := slices.IndexFunc(failed, func(f client.TopicError) bool { return f.Topic == name }); i >= 0 {
					cause := client.Needs(failed[i].Err, "Delete on topic "+name)
					failures = append(failures, fmt.Errorf("%s was not deleted: %w", name, cause))
				} else {
					fmt.Fprintf(env.Stdout, "Deleted topic %s.\n", name)
				}
			}
			return errors.Join(failures...)
		})
	}
	return c
}
