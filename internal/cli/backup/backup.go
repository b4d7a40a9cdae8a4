package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/transfer"
)

// Command is `quire backup`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "back up to S3 or a directory, and restore with the same offsets"}
	return command.Group(c, nil, Create(env), Restore(env), List(env), Verify(env), Prune(env))
}

const urlHelp = `URL is s3://BUCKET/PREFIX, with the parameters and credentials of tiered storage, or file:///DIRECTORY.`

// A storeCommand is what the commands share.
type storeCommand struct {
	*cobra.Command
	env      command.Env
	store    backup.Store
	throttle *string // nil without the flag
	transfer backup.Transfer
	progress *command.Progress
}

// newStoreCommand completes the declaration of a command whose argument is the URL of a store.
func newStoreCommand(env command.Env, c *cobra.Command) *storeCommand {
	c.Long += "\n\n" + urlHelp
	c.Args = command.Args(1, 1, "the URL of a store")
	c.ValidArgsFunction = command.ByPosition(command.CompleteFiles)
	return &storeCommand{Command: c, env: env}
}

func (c *storeCommand) throttleFlag() {
	c.throttle = c.Flags().String("throttle", "", "move at most this `SIZE` per second, such as 50MiB")
}

func (c *storeCommand) backupFlag(usage string) *string { return c.Flags().String("backup", "", usage) }

// open checks the shared flags and opens the store, which the caller closes.
func (c *storeCommand) open(url string) error {
	for _, name := range []string{"backup", "until", "keep-within"} { // a script's empty variable must not widen the command
		if f := c.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return command.Usagef("--%s is empty", name)
		}
	}
	var err error
	if c.Flags().Changed("throttle") {
		if c.transfer.BytesPerSecond, err = units.ParseSize(*c.throttle); err != nil || c.transfer.BytesPerSecond == 0 {
			return command.Usagef("--throttle: expected a size above 0, such as 50MiB")
		}
	}
	c.progress = command.NewProgress(c.env.Stderr)
	c.transfer.Progress = func(done, total int64) {
		c.progress.Total = total
		c.progress.Add(done-c.progress.Done, "")
	}
	if c.store, err = backup.Open(url); err != nil {
		if dir, absErr := filepath.Abs(url); absErr == nil && (filepath.IsAbs(url) || !strings.Contains(url, ":")) {
			return command.Usagef("%v; for this directory, write %s", err, command.Printable(fileurl.Of(dir)))
		}
		return command.Usagef("%v", err)
	}
	return nil
}

// interruptible runs work until a signal, and then prints what is left behind. Elsewhere signals keep their default action: each
// command may safely end at any time, and a pause of commits expires.
func (c *storeCommand) interruptible(ctx context.Context, left string, work func(context.Context) error) error {
	ctx, end := command.UntilInterrupted(ctx, c.env)
	err := work(ctx)
	if sig := end(); sig != nil && err != nil {
		c.progress.Clear()
		fmt.Fprintln(c.env.Stderr, "Interrupted. "+left)
		return &command.ExitError{Code: command.SignalCode(sig)}
	}
	return err
}

func (c *storeCommand) run(work func(context.Context) error) error {
	defer c.progress.Clear()
	return printable(work(context.Background()))
}

func (c *storeCommand) runOn(connection *connect.Connection, work func(context.Context, *backup.Cluster, *client.Admin) error) error {
	return connection.Run(func(ctx context.Context, a *client.Admin) error {
		deadline.Suspend(ctx) // the cluster bounds each request and each step
		direct, closePool, err := a.Direct()
		if err != nil {
			return err
		}
		defer closePool()
		defer c.progress.Clear()
		return printable(work(ctx, &backup.Cluster{Direct: direct, Patience: a.APITimeout}, a))
	})
}

// printable escapes control characters, so that names from a backup or a cluster cannot act on the terminal.
func printable(err error) error {
	if _, exit := errors.AsType[*command.ExitError](err); err == nil || exit {
		return err
	}
	return errors.New(command.PrintableExcept(err.Error(), "\n"))
}

func (c *storeCommand) say(format string, args ...any) {
	c.progress.Clear()
	fmt.Fprintln(c.env.Stdout, command.PrintableExcept(fmt.Sprintf(format, args...), "\n"))
}

func (c *storeCommand) warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(c.env.Stderr, "Warning: "+command.Printable(w))
	}
}

func count(n int, thing string) string { return command.Count(int64(n), thing) }
func formatTime(t time.Time) string    { return t.UTC().Format(time.RFC3339) }

const createAbout = `Copies the records, the configs of topics and groups, and the group offsets of one point in time.
Without --topic it also copies the cluster-wide broker configs, ACLs, quotas and SCRAM users, so the store holds secrets.
It copies only what the last backup lacks, and continues one that was interrupted. The cluster may run Apache Kafka.`

const createExample = `  quire backup create s3://backups/production
  quire backup create file:///mnt/backups/orders --topic orders,payments --throttle 50MiB`

// Create is `quire backup create`.
func Create(env command.Env) *cobra.Command {
	c := newStoreCommand(env, &cobra.Command{
		Use:     "create URL [--topic TOPIC]... [--throttle SIZE] [--full] [--accept-loss]",
		Short:   "copy a cluster, or some of its topics, to S3 or a directory",
		Long:    createAbout,
		Example: createExample,
	})
	connection := connect.FlagsWithStepTimeout(c.Command)
	topics := c.Flags().StringSlice("topic", nil, "copy only this `TOPIC`; repeat it or use commas")
	full := c.Flags().Bool("full", false, "copy everything again, and share no data with earlier backups")
	accept := c.Flags().Bool("accept-loss", false, "the lost topics are not needed: let prune remove the backups that have them")
	c.throttleFlag()
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		if c.Flags().Changed("topic") && len(*topics) == 0 {
			return command.Usagef("--topic is empty")
		}
		return c.runOn(connection, func(ctx context.Context, cluster *backup.Cluster, a *client.Admin) error {
			if len(*topics) > 0 && !*full {
				if err := c.checkChoice(ctx, a, *topics); err != nil {
					return err
				}
			}
			var b *backup.Created
			left := "The backup is unfinished, and the earlier ones are unchanged. Run the command again."
			err := c.interruptible(ctx, left, func(ctx context.Context) (err error) {
				o := backup.CreateOptions{Transfer: c.transfer, Topics: *topics, Full: *full, AcceptLoss: *accept}
				b, err = backup.Create(ctx, cluster, c.store, o)
				return err
			})
			if err != nil {
				return err
			}
			c.say("Backup %s is good: %s, %s, %s.",
				b.ID, count(len(b.Topics), "topic"), count(len(b.Groups), "group"), units.FormatSize(b.Bytes()))
			switch b.Point {
			case transfer.Paused:
				c.say("Wrote %s. Commits were paused for %.1f ms.", units.FormatSize(b.Written), b.PauseMs)
			default:
				c.say("Wrote %s. The source was %s.", units.FormatSize(b.Written), b.Point)
			}
			if b.Compared > 0 {
				c.say("Read %s again, to check that the logs still have what earlier backups copied.", units.FormatSize(b.Compared))
			}
			c.warn(b.Warnings)
			return nil
		})
	}
	return c.Command
}
