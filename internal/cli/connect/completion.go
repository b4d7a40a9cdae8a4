package connect

import (
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// completionTimeout is how long a shell waits for names from a cluster.
const completionTimeout = 1500 * time.Millisecond

// A NameLister asks a cluster for the names of one kind.
type NameLister func(context.Context, *client.Admin) ([]string, error)

// These complete the names of topics, of SCRAM users and of profiles.
var (
	CompleteTopics = CompleteFrom(func(ctx context.Context, a *client.Admin) ([]string, error) { return a.TopicNames(ctx) })

	CompleteUsers = CompleteFrom(func(ctx context.Context, a *client.Admin) ([]string, error) {
		users, err := manage.DescribeUsers(ctx, a)
		return slices.Sorted(maps.Keys(users)), err
	})

	CompleteProfiles = command.CompleteWords(func() []string {
		profiles, err := UserProfiles()
		if err != nil {
			return nil
		}
		names, err := profiles.Names()
		if err != nil {
			return nil
		}
		return names
	})
)

// CompleteFrom completes names from the cluster that the command line would use. A failure gives none, and a name with control
// characters is left out.
func CompleteFrom(list NameLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		conn, err := typedConnection(cmd, args)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names := slices.DeleteFunc(conn.listQuickly(list), func(name string) bool { return command.Printable(name) != name })
		return command.Matching(names, typed), cobra.ShellCompDirectiveNoFileComp
	}
}

// typedConnection reads the connection flags of a command line that is being typed. For one of Kafka's tools they are still in args.
func typedConnection(cmd *cobra.Command, args []string) (*Connection, error) {
	var parsed []string
	cmd.Flags().Visit(func(f *pflag.Flag) { parsed = append(parsed, "--"+f.Name+"="+f.Value.String()) })
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	conn := Flags(flags)
	if err := flags.Parse(append(parsed, args...)); err != nil {
		return nil, err
	}
	if rest, ok := strings.CutPrefix(conn.file.path, "~/"); ok { // the shell has not expanded it yet
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, err
		}
		conn.file.path = filepath.Join(home, rest)
	}
	return conn, nil
}

// listQuickly returns the names that the cluster gives within completionTimeout.
func (c *Connection) listQuickly(list NameLister) []string {
	ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
	defer cancel()
	found := make(chan []string, 1)
	go func() { // the lookup of a host name does not end with ctx
		a, err := c.Admin(ctx)
		if err != nil {
			found <- nil
			return
		}
		defer a.Close()
		names, _ := list(ctx, a) // a part of the names is better than none
		found <- names
	}()
	select {
	case names := <-found:
		return names
	case <-ctx.Done():
		return nil
	}
}
