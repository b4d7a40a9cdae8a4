package groups

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Command is `quire group`, without `quire group config`, which is with the other commands for configs.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "group", Short: "describe, configure, reset and delete groups; send dead letters back"}
	elsewhere := map[string]string{
		"seek": "quire group reset", "reset-offsets": "quire group reset", "ls": "quire group list",
		"offset-delete": "quire kafka-consumer-groups --delete-offsets", "skip": "quire group reset",
		"dead-letters": "quire group redrive", "resend": "quire group redrive", "retry": "quire group redrive",
	}
	return command.Group(c, elsewhere,
		groupList(env), groupDescribe(env), groupReset(env), groupDelete(env), groupLag(env), groupEvents(env), groupRedrive(env))
}

// Complete completes the names of groups.
var Complete = connect.CompleteFrom(Names)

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
