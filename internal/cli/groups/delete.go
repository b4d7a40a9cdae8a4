package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const groupDeleteAbout = `Deletes groups of any type and their offsets, after asking. A group must have no members.
If one is unknown, nothing is deleted.`

func groupDelete(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "delete GROUP...",
		Short:             "delete groups and their offsets",
		Long:              groupDeleteAbout,
		Example:           "  quire group delete billing",
		Args:              command.Args(1, -1, "a group"),
		ValidArgsFunction: Complete,
	}
	conn, yes := connect.FlagsWithTimeout(c), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, ids []string) error {
		ids = slices.Compact(slices.Sorted(slices.Values(ids)))
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			all, err := listedGroups(ctx, a)
			if err != nil {
				return client.Needs(err, "Delete on group "+ids[0])
			}
			for _, id := range ids {
				if _, err := pickGroup(ctx, a, all, id); err != nil {
					return client.Needs(err, "Delete on group "+id)
				}
			}
			if *dryRun {
				plan := fmt.Sprintf("Would delete %s, with the committed offsets, from %s.", strings.Join(ids, ", "), a.Address())
				return command.PrintPlan(env, plan, false)
			}
			question := fmt.Sprintf("Delete %s, with the committed offsets, from %s?",
				command.Printable(strings.Join(ids, ", ")), a.Address())
			if err := command.Confirm(ctx, env, question, *yes); err != nil {
				return err
			}
			failed, err := a.DeleteGroups(ctx, "deleteGroups", ids)
			if err != nil {
				return err
			}
			var failures []error
			for _, id := range ids {
				switch err := failed[id]; {
				case err == nil:
					fmt.Fprintf(env.Stdout, "Deleted group %s.\n", command.Printable(id))
				case client.Is(err, kerr.NonEmptyGroup):
					const advice = "stop them first; quire group describe lists them"
					failures = append(failures, fmt.Errorf("%s was not deleted, because it has members: %s", id, advice))
				default:
					failures = append(failures, fmt.Errorf("%s was not deleted: %w", id, client.Needs(err, "Delete on group "+id)))
				}
			}
			return errors.Join(failures...)
		})
	}
	return c
}
