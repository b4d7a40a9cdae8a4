package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/base/deadline"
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
			var groups []listedGroup
			for _, id := range ids {
				g, err := pickGroup(ctx, a, all, id)
				if err != nil {
					return client.Needs(err, "Delete on group "+id)
				}
				groups = append(groups, g)
			}
			if *dryRun {
				text := fmt.Sprintf("Would delete %s, with the committed offsets, from %s.", strings.Join(ids, ", "), a.Address())
				return command.PrintPlan(env, text, false)
			}
			if !*yes {
				if err := confirmDeletion(ctx, env, a, groups); err != nil {
					return err
				}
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

func confirmDeletion(ctx context.Context, env command.Env, a *client.Admin, groups []listedGroup) error {
	preview := func() (*plan.Preview, error) {
		var states []plan.Group
		for some := range slices.Chunk(groups, groupsPerLoad) {
			loaded := loadGroups(ctx, a, some)
			for _, g := range some {
				offsets, err := loaded.offsets(g)
				if err != nil && !cannotBeDescribed(err) {
					return nil, fmt.Errorf("group %s: %w", g.Name, err)
				}
				state := plan.Group{ID: g.Name, Committed: map[client.TopicPartition]int64{}}
				for partition, p := range offsets {
					if p.Committed != nil {
						state.Committed[partition] = *p.Committed
					}
				}
				states = append(states, state)
			}
			deadline.Renew(ctx)
		}
		return plan.GroupDeletion(states...), nil
	}
	shown, err := preview()
	if err != nil {
		return err
	}
	var ids []string
	for _, g := range groups {
		ids = append(ids, command.Printable(g.Name))
	}
	question := fmt.Sprintf("%sDelete %s from %s?", connect.PreviewText(shown), strings.Join(ids, ", "), a.Address())
	return connect.Confirm(ctx, env, shown, question, preview)
}
