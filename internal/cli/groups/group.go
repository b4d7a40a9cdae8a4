package groups

import (
	"cmp"
	"context"
	"fmt"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Subcommands are those of `quire group`.
func Subcommands() []command.Command {
	return []command.Command{
		{Name: "list", Summary: "list groups of every type", Run: groupList},
		{Name: "describe", Summary: "show a group's members, offsets and lag", Run: groupDescribe, Args: command.One(command.Group)},
		{Name: "reset", Summary: "reset a group's offsets while its consumers run", Run: groupReset, Args: command.One(command.Group)},
		{Name: "delete", Summary: "delete groups and their offsets", Run: groupDelete, Args: command.Several(command.Group)},
		{Name: "lag", Summary: "show consumer lag in records and seconds", Run: groupLag, Args: command.One(command.Group)},
		{
			Name: "events", Summary: "list joins, leaves and rebalances with their causes",
			Run: groupEvents, Args: command.One(command.Group),
		},
	}
}

// Names lists the groups that the user may describe, in order.
func Names(ctx context.Context, a *client.Admin) ([]string, error) {
	all, err := listedGroups(ctx, a)
	var names []string
	for _, g := range all {
		names = append(names, g.Name)
	}
	return names, err
}

func noSuchGroup(names []string, id string) error {
	return fmt.Errorf("no such group %q%s", id, cmp.Or(command.DidYouMean(names, id), "; see quire group list"))
}
