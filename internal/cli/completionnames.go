package cli

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/cli/users"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// completionTimeout is how long a shell waits for names from a cluster.
const completionTimeout = 1500 * time.Millisecond

// nameListers ask a cluster for the names of a kind.
var nameListers = map[command.Kind]func(context.Context, *client.Admin) ([]string, error){
	command.Topic: func(ctx context.Context, a *client.Admin) ([]string, error) { return a.TopicNames(ctx) },
	command.Group: groups.Names,
	command.User:  users.Names,
}

// namesOf returns the names of a kind, from the cluster that a command line would use. A failure
// gives none, and a name with control characters is left out.
func namesOf(kind command.Kind, line []string) (names []string) {
	if profiles, err := connect.UserProfiles(); kind == command.Profile && err == nil {
		names, _ = profiles.Names()
	}
	list := nameListers[kind]
	if list == nil {
		return names
	}
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	conn := connect.Flags(flags)
	for i, word := range line {
		name, value, joined := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		if !joined && i+1 < len(line) {
			value = line[i+1]
		}
		if rest, ok := strings.CutPrefix(value, "~/"); ok {
			home, _ := os.UserHomeDir() // without one the file is not found
			value = filepath.Join(home, rest)
		}
		if strings.HasPrefix(word, "--") && flags.Lookup(name) != nil && flags.Set(name, value) != nil {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
	defer cancel()
	found := make(chan []string, 1)
	go func() { // the lookup of a host name does not end with ctx
		var names []string
		if a, err := conn.Admin(ctx); err == nil {
			names, _ = list(ctx, a)
			a.Close()
		}
		found <- names
	}()
	select {
	case names = <-found:
	case <-ctx.Done():
	}
	return slices.DeleteFunc(names, func(name string) bool { return command.Printable(name) != name })
}
