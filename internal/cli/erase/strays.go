package erase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/replica/stray"
)

const straysAbout = `Lists the directories that hold records and are no replica, asks, and removes those that the brokers keep
because they may be the only copy. It sees the topics on which you have Delete.
It leaves those of a partition with a loss that is not acknowledged, because quire cluster restore-loss reads them.
It exits with 1 if a broker or a log directory was not searched.`

const straysExample = `  quire erase strays --dry-run
  quire erase strays --broker 3 --topic orders`

func strays(env command.Env) *cobra.Command {
	v := newInvocation(env, &cobra.Command{
		Use:     "strays [--broker ID]... [--topic TOPIC] [--dry-run] [--yes] [--json]",
		Short:   "list and delete the stray partition directories of brokers",
		Long:    straysAbout,
		Example: straysExample,
		Args:    command.NoArgs,
	})
	brokers := v.Flags().Int32Slice("broker", nil, "only on the broker with this `ID`; repeat it for more")
	topic := v.Flags().String("topic", "", "only those of topics with the name `TOPIC`")
	dryRun := v.Flags().Bool("dry-run", false, "only list the directories")
	yes, asJSON := command.YesFlag(v.Command), command.JSONFlag(v.Command)
	v.RunE = func(_ *cobra.Command, _ []string) error {
		if *asJSON && !*dryRun {
			return command.Usagef("--json prints the list, and needs --dry-run")
		}
		return v.run(func(ctx context.Context, c *cluster) error {
			all, err := c.Strays(ctx, *brokers, time.Until(v.connection.WaitEnd(ctx)))
			if err != nil {
				return err
			}
			if v.Flags().Changed("topic") {
				for i := range all {
					all[i].Directories = slices.DeleteFunc(all[i].Directories, func(d stray.Directory) bool { return d.Topic != *topic })
				}
			}
			if *asJSON {
				return errors.Join(command.WriteJSON(env.Stdout, all), unsearched(all))
			}
			printStrays(env.Stdout, all)
			if !*dryRun {
				err = c.removeStrays(ctx, env, all, *yes, time.Until(v.connection.WaitEnd(ctx)))
			}
			return errors.Join(err, unsearched(all))
		})
	}
	return v.Command
}

func unsearched(all []eraseclient.BrokerStrays) error {
	var errs []error
	for _, b := range all {
		if b.Problem != "" {
			errs = append(errs, fmt.Errorf("broker %d may have more: %s", b.Broker, command.Printable(b.Problem)))
		}
	}
	return errors.Join(errs...)
}

// printStrays gives the directories of deleted replicas one line for each broker, because a rebalance leaves many.
func printStrays(out io.Writer, all []eraseclient.BrokerStrays) {
	var rows [][]string
	var summaries []string
	for _, b := range all {
		var deleted, deletedBytes int64
		for _, d := range b.Directories {
			if d.Kind == "delete" && !d.Kept {
				deleted++
				deletedBytes += d.Bytes
				continue
			}
			state := d.Reason
			if d.Kept {
				state = "kept: " + d.Reason
			}
			rows = append(rows, []string{fmt.Sprint(b.Broker), d.Path, units.FormatSize(d.Bytes), state})
		}
		if deleted > 0 {
			const format = "Broker %d removes the directories of %s, with %s, by itself after log.segment.delete.delay.ms."
			summaries = append(summaries, fmt.Sprintf(format, b.Broker, units.Count(deleted, "deleted replica"), units.FormatSize(deletedBytes)))
		}
	}
	if len(rows) > 0 {
		command.WriteTable(out, []string{"BROKER", "DIRECTORY", "SIZE", "STATE"}, rows)
	}
	for _, line := range summaries {
		fmt.Fprintln(out, line)
	}
	if !anyListed(all) && unsearched(all) == nil {
		fmt.Fprintln(out, "No stray directory was found.")
	}
}

func anyListed(all []eraseclient.BrokerStrays) bool {
	return slices.ContainsFunc(all, func(b eraseclient.BrokerStrays) bool { return len(b.Directories) > 0 })
}

// removeStrays removes the kept directories among those that were shown, and no other.
func (c *cluster) removeStrays(
	ctx context.Context, env command.Env, all []eraseclient.BrokerStrays, yes bool, timeout time.Duration,
) error {
	paths := map[int32][]string{}
	var count, bytes int64
	for _, b := range all {
		for _, d := range b.Directories {
			if d.Held {
				fmt.Fprintf(env.Stdout, "Broker %d keeps %s until its loss is acknowledged: see quire cluster losses.\n",
					b.Broker, command.Printable(d.Path))
			} else if d.Kept {
				paths[b.Broker] = append(paths[b.Broker], d.Path)
				count++
				bytes += d.Bytes
			}
		}
	}
	if count == 0 {
		if anyListed(all) {
			fmt.Fprintln(env.Stdout, "Removed nothing: none of these directories can be removed now.")
		}
		return nil
	}
	what := fmt.Sprintf("%d kept directories with %s", count, units.FormatSize(bytes))
	if count == 1 {
		what = "1 kept directory with " + units.FormatSize(bytes)
	}
	question := "Remove " + what + "? The records may have no other copy, and this cannot be undone."
	if err := command.Confirm(ctx, env, question, yes); err != nil {
		return err
	}
	var errs []error
	for _, after := range c.RemoveStrays(ctx, paths, timeout) {
		b := all[slices.IndexFunc(all, func(b eraseclient.BrokerStrays) bool { return b.Broker == after.Broker })]
		stays := slices.ContainsFunc(after.Directories, func(d stray.Directory) bool { return slices.Contains(paths[b.Broker], d.Path) })
		if stays || (after.Problem != "" && after.Problem != b.Problem) {
			errs = append(errs, fmt.Errorf("broker %d has not confirmed the removal: %s", b.Broker, command.Printable(after.Problem)))
		}
	}
	if len(errs) == 0 {
		fmt.Fprintf(env.Stdout, "Removed %s.\n", what)
	}
	return errors.Join(errs...)
}
