// Package table has the commands of `quire table`.
package table

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// Command is `quire table`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "table", Short: "keep topics as Iceberg tables, which DuckDB, pandas and Spark can query"}
	return command.Group(c, map[string]string{"list": "quire table status", "erase": "quire erase"}, run(env), status(env), verify(env))
}

// A tableCommand is what the commands share.
type tableCommand struct {
	*cobra.Command
	env        command.Env
	connection *connect.Connection
	patterns   []string
	matches    func(name string) bool
	store      objectstore.Atomic
}

func newCommand(env command.Env, cmd *cobra.Command, topicsUsage string) *tableCommand {
	c := &tableCommand{Command: cmd, env: env, connection: connect.FlagsWithStepTimeout(cmd)}
	c.Args, c.ValidArgsFunction = command.Args(1, 1, "the URL of the tables"), command.CompleteFiles
	c.Flags().StringArrayVar(&c.patterns, "topics", nil, topicsUsage)
	return c
}

// open reads --topics and the URL, and contacts nothing. The caller closes the store.
func (c *tableCommand) open(url string) (err error) {
	if err := command.SplitPatterns(map[string]*[]string{"topics": &c.patterns}); err != nil {
		return err
	}
	if c.matches, err = matcher(c.patterns...); err != nil {
		return command.Usagef("--topics: %v", err)
	}
	if url == "" {
		return command.Usagef("the URL is empty")
	}
	if !strings.Contains(url, "://") {
		if scheme, _, _ := strings.Cut(url, ":"); scheme == "s3" || scheme == "file" {
			return command.Usagef("expected s3://BUCKET/PREFIX or a directory")
		}
		dir, err := filepath.Abs(url)
		if err != nil {
			return err
		}
		url = fileurl.Of(dir)
	}
	if c.store, err = objectstore.OpenAtomic(url); err != nil {
		return command.Usagef("%v", err)
	}
	return nil
}

var topicName = lazy.Regexp(`^[\w.-]+$`)

// matcher takes a pattern that is a topic's name literally, so that its dots match no other topic.
func matcher(patterns ...string) (func(name string) bool, error) {
	var expressions []string
	for _, pattern := range patterns {
		if topicName().MatchString(pattern) {
			pattern = regexp.QuoteMeta(pattern)
		}
		expressions = append(expressions, pattern)
	}
	return mirror.Matcher(expressions, nil)
}

// missingDirectory returns the store's directory if that does not exist, and otherwise "".
func (c *tableCommand) missingDirectory() string {
	dir := c.store.Location()
	if _, err := os.Stat(dir); !strings.HasPrefix(dir, "s3://") && errors.Is(err, fs.ErrNotExist) {
		return dir
	}
	return ""
}

// connect runs work without a deadline, until the command is interrupted. --timeout limits how long the cluster may fail.
func (c *tableCommand) connect(work func(context.Context, *client.Admin, *transfer.Cluster) error) error {
	return c.connection.Run(func(ctx context.Context, a *client.Admin) error {
		direct, closePool, err := a.Direct()
		if err != nil {
			return err
		}
		defer closePool()
		deadline.Suspend(ctx)
		ctx, end := command.UntilInterrupted(ctx, c.env)
		err = work(ctx, a, &transfer.Cluster{Direct: direct, Patience: a.APITimeout})
		if signal := end(); signal != nil && err != nil {
			return command.Exit(command.SignalCode(signal))
		}
		return err
	})
}

// chosenTables returns those of the store that --topics matches, and fails if there is none.
func (c *tableCommand) chosenTables(ctx context.Context) (names []string, _ error) {
	all, err := tables.List(ctx, c.store)
	if err != nil {
		return nil, err
	}
	for _, name := range all {
		if c.matches(name) {
			names = append(names, name)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no tables: give the URL of quire table run", c.store.Location())
	}
	return names, c.checkPatterns(names, "table")
}

// checkPatterns fails for a pattern that matches none of the names, since it may be misspelt.
func (c *tableCommand) checkPatterns(names []string, what string) error {
	for _, pattern := range c.patterns {
		matches, err := matcher(pattern)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(names, matches) {
			return fmt.Errorf("--topics %s matches no %s", command.Printable(pattern), what)
		}
	}
	return nil
}

func (c *tableCommand) say(format string, args ...any) {
	fmt.Fprintln(c.env.Stdout, command.Printable(fmt.Sprintf(format, args...)))
}

func (c *tableCommand) complain(topic string, problem any) {
	text := strings.ReplaceAll(fmt.Sprint(problem), "\n", "; ")
	if !strings.HasSuffix(text, "?") && !strings.HasSuffix(text, ".") {
		text += "."
	}
	fmt.Fprintf(c.env.Stderr, "Table %s: %s\n", command.Printable(topic), command.Printable(text))
}
