package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const groupDeleteAbout = `Example:
  quire group delete billing

Usage: quire group delete GROUP...

Deletes groups of any type and their offsets, after asking. A group must have no members. If one is unknown, nothing is deleted.
`

func groupDelete(env command.Env, args []string) int {
	c := command.NewParser(env, "quire group delete", groupDeleteAbout)
	conn, yes := connect.FlagsWithTimeout(c), c.YesFlag()
	ids, ok, code := c.ParseWords(args, 1, -1, "a group")
	if !ok {
		return code
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	return conn.Run(c, func(ctx context.Context, a *client.Admin) error {
		for _, id := range ids {
			if _, err := findGroup(ctx, a, id); err != nil {
				return client.Needs(err, "Delete on group "+id)
			}
		}
		question := fmt.Sprintf("Delete %s, with the committed offsets, from %s?", command.Printable(strings.Join(ids, ", ")), a.Address())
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
				failures = append(failures, fmt.Errorf("%s was not deleted, because it has members: stop them first; quire group describe lists them", id))
			default:
				failures = append(failures, fmt.Errorf("%s was not deleted: %w", id, client.Needs(err, "Delete on group "+id)))
			}
		}
		return errors.Join(failures...)
	})
}
