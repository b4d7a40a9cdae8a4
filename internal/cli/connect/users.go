package connect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// NoteUnknownUser prints a note if the cluster has SCRAM users and name is not one of them. That is no error, because the user may
// log in another way or be created later.
func NoteUnknownUser(ctx context.Context, env command.Env, a *client.Admin, name string) {
	isCertificateSubject := strings.Contains(name, "=")
	if name == "*" || isCertificateSubject {
		return
	}
	users, err := manage.DescribeUsers(ctx, a)
	if err != nil || len(users) == 0 || users[name] != nil { // the command does not need the right to list users
		return
	}
	hint := command.DidYouMean(slices.Sorted(maps.Keys(users)), name)
	if hint == "" {
		hint = ". It must log in another way, or be created with quire user create."
	}
	fmt.Fprintln(env.Stderr, command.Printable(fmt.Sprintf("Note: there is no SCRAM user %q%s", name, hint)))
}
