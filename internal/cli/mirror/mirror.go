// Package mirror has the commands of `quire mirror`.
package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// Command is `quire mirror`.
func Command(env command.Env, marshal Marshal) *cobra.Command {
	c := &cobra.Command{Use: "mirror", Short: "keep a live copy of another cluster, with the same offsets"}
	return command.Group(c, nil,
		Run(env), Status(env), Verify(env), Promote(env), Failover(env), Reverse(env, marshal), Reserve(env), Home(env))
}

// A mirrorCommand is what the commands share.
type mirrorCommand struct {
	*cobra.Command
	env    command.Env
	target *connect.Connection
	source *connect.Second // nil if the command needs none
	admin  *client.Admin   // of the target, while connect runs
}

// A work function gets no source unless --from was given.
type work func(ctx context.Context, source, target *transfer.Cluster) error

// connect runs work with connections to both clusters. Its context has the deadline of --timeout.
func (c *mirrorCommand) connect(do work) error {
	return c.target.Run(func(ctx context.Context, a *client.Admin) error {
		target, closeTarget, err := clusterOf(a)
		if err != nil {
			return err
		}
		defer closeTarget()
		c.admin = a
		if c.source == nil || !c.source.Given() {
			return printable(do(ctx, nil, target))
		}
		from, err := c.source.Admin(ctx)
		if err != nil {
			return err
		}
		defer from.Close()
		source, closeSource, err := clusterOf(from)
		if err != nil {
			return err
		}
		defer closeSource()
		return printable(do(ctx, source, target))
	})
}

func clusterOf(a *client.Admin) (_ *transfer.Cluster, closePool func(), _ error) {
	direct, closePool, err := a.Direct()
	return &transfer.Cluster{Direct: direct, Patience: a.APITimeout}, closePool, err
}

func (c *mirrorCommand) needSource() error {
	if !c.source.Given() {
		return command.Usagef("--from is missing: name the source with HOST:PORT or a profile")
	}
	return nil
}

// throttleFlag defines --throttle, and returns a function that reads it.
func (c *mirrorCommand) throttleFlag() func() (int64, error) {
	text := c.Flags().String("throttle", "", "read at most this `SIZE` per second, such as 50MiB")
	return func() (int64, error) {
		if !c.Flags().Changed("throttle") {
			return 0, nil
		}
		rate, err := units.ParseSize(*text)
		if err != nil || rate <= 0 {
			return 0, command.Usagef("--throttle: expected a size above 0, such as 50MiB")
		}
		return rate, nil
	}
}

// choiceFlag defines --exclude-topic, and returns a function that reads it.
func (c *mirrorCommand) choiceFlag() func(topics []string) (mirror.Choice, error) {
	excluded := c.Flags().StringArray("exclude-topic", nil, "leave out the topics that match this regular expression `PATTERN`")
	return func(topics []string) (mirror.Choice, error) {
		if err := command.SplitPatterns(map[string]*[]string{"exclude-topic": excluded}); err != nil {
			return mirror.Choice{}, err
		}
		if err := (mirror.Selection{ExcludedTopics: *excluded}).Check(); err != nil {
			return mirror.Choice{}, command.Usagef("%v", err)
		}
		return mirror.Choice{Topics: topics, ExcludedTopics: *excluded}, nil
	}
}

// printable escapes control characters, so that names from a cluster cannot act on the terminal.
func printable(err error) error {
	if err == nil || errors.As(err, new(*command.ExitError)) {
		return err
	}
	return errors.New(command.PrintableExcept(err.Error(), "\n"))
}

func (c *mirrorCommand) say(format string, args ...any) {
	fmt.Fprintln(c.env.Stdout, command.Printable(fmt.Sprintf(format, args...)))
}

func (c *mirrorCommand) warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(c.env.Stderr, "Warning: "+command.Printable(w))
	}
}

func count(n int, thing string) string { return command.Count(int64(n), thing) }
func formatTime(t time.Time) string    { return t.UTC().Format(time.RFC3339) }
