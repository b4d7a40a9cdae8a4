package users

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/auth"
)

const userDeleteAbout = `Deletes a user's credentials and delegation tokens, after asking.
Every node from 0.9.0 on closes the user's connections. The user's ACLs and quotas stay.
It warns before it deletes the user that it logs in as, or the last one who may create users.`

func userDelete(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "delete USER",
		Short:             "delete a user",
		Long:              userDeleteAbout,
		Example:           "  quire user delete shop",
		Args:              command.Args(1, 1, "a user"),
		ValidArgsFunction: command.ByPosition(connect.CompleteUsers),
	}
	conn, yes, dryRun := connect.FlagsWithTimeout(c), command.YesFlag(c), command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		name := words[0]
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			users, err := usersWith(ctx, a, name)
			if err != nil {
				return err
			}
			for _, warning := range deletionWarnings(name, scramLogin(a.Properties), slices.Sorted(maps.Keys(users)), adminCheck(ctx, a)) {
				fmt.Fprintln(env.Stderr, "Warning:", command.Printable(warning))
			}
			if *dryRun {
				return connect.PreviewUser(ctx, env, a, "User:"+name, declared.User{Absent: true}, false)
			}
			effect := fmt.Sprintf("Clients and brokers that log in as %s with %s will be disconnected, and cannot log in again.",
				name, strings.Join(slices.Sorted(maps.Keys(users[name])), " or "))
			if err := command.Confirm(ctx, env, fmt.Sprintf("%s Delete the user from %s?", effect, a.Address()), *yes); err != nil {
				return err
			}
			if err := users[name].Delete(name, sender(ctx, a)); err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Deleted user %s. Its ACLs stay until quire acl remove --all removes them.\n", command.Printable(name))
			return nil
		})
	}
	return c
}

// deletionWarnings says how deleting a user can lock the operator out. self is the SCRAM user of this command.
func deletionWarnings(name, self string, users []string, isAdmin func(user string) (bool, error)) (warnings []string) {
	if name == self {
		warnings = append(warnings, fmt.Sprintf("you are logged in as %s, and will not be able to log in again.", name))
	} else if self != "" {
		return nil // the caller remains, and must be an administrator for the deletion to succeed
	}
	switch last, err := isLastAdmin(name, users, isAdmin); {
	case err != nil:
		warnings = append(warnings, fmt.Sprintf("it is not known whether %s is the last user who may create users: %v.", name, err))
	case last:
		warnings = append(warnings, fmt.Sprintf("%s is the last SCRAM user who may create users. "+
			"To create it again you need another login, such as a node's certificate: "+
			"see docs/how-to/security.md#recover-a-lost-password.", name))
	}
	return warnings
}

func isLastAdmin(name string, users []string, isAdmin func(user string) (bool, error)) (bool, error) {
	if admin, err := isAdmin(name); !admin {
		return false, err
	}
	for _, other := range users {
		if other == name {
			continue
		}
		if admin, err := isAdmin(other); admin || err != nil {
			return false, err
		}
	}
	return true, nil
}

// adminCheck returns a function that asks a broker whether a user has Alter on the cluster, as a super user or by an ACL.
// Brokers do not show super.users. The function fails once half of the command's time is over.
func adminCheck(ctx context.Context, a *client.Admin) func(user string) (bool, error) {
	end := time.Now().Add(deadline.Left(ctx) / 2) // the rest is for the deletion
	return func(user string) (bool, error) {
		ctx, cancel := context.WithDeadlineCause(ctx, end, errors.New("the time was over; --timeout allows more"))
		defer cancel()
		query := url.Values{"principal": {"User:" + user}, "operation": {"Alter"}, "resource": {"Cluster"}}
		body, status, err := a.QueryAdmin(ctx, "/explain/acl", query)
		if err != nil {
			return false, err
		}
		if status != http.StatusOK {
			return false, errors.New(strings.TrimSpace(string(body)))
		}
		var decision struct{ Allowed bool }
		err = json.Unmarshal(body, &decision)
		return decision.Allowed, err
	}
}

// scramLogin returns the user that client properties log in as with SCRAM, or "".
func scramLogin(props client.Properties) string {
	login, err := auth.ParseJAAS(props["sasl.jaas.config"])
	if err != nil || manage.ScramHash(props["sasl.mechanism"]) == nil {
		return ""
	}
	return login.Options["username"]
}
