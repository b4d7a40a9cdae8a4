package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/metadata"
)

const statusAbout = `Lists the erase requests, waits for those that are under way, and scans every copy of their topics again.
It exits with 0 only if no copy in this cluster has an erased record.`

const statusExample = `  quire erase status
  quire erase status --topic orders --json`

func status(env command.Env) *cobra.Command {
	v := newInvocation(env, &cobra.Command{
		Use:     "status [--topic TOPIC] [--json]",
		Short:   "scan every copy again for the records of each erase request",
		Long:    statusAbout,
		Example: statusExample,
		Args:    command.NoArgs,
	})
	topic, asJSON := v.Flags().String("topic", "", "check only this `TOPIC`"), command.JSONFlag(v.Command)
	v.RunE = func(_ *cobra.Command, _ []string) error {
		return v.run(func(ctx context.Context, c *cluster) error {
			requests, err := c.List(ctx)
			if err != nil {
				return err
			}
			requests = slices.DeleteFunc(requests, func(r erase.Summary) bool { return v.Flags().Changed("topic") && r.Topic != *topic })
			if len(requests) == 0 && v.Flags().Changed("topic") {
				return fmt.Errorf("topic %q has no erase request, or you lack Delete on it", *topic)
			}
			if !*asJSON {
				printRequests(env, requests)
			}
			reports, err := c.reportAll(ctx, requests, v.connection.WaitEnd(ctx))
			c.nameTables(ctx, reports, requests)
			return cmp.Or(printReports(env, reports, *asJSON), err, finished(reports...))
		})
	}
	return v.Command
}

func printRequests(env command.Env, requests []erase.Summary) {
	if len(requests) == 0 {
		fmt.Fprintln(env.Stdout, "There is no erase request for the topics on which you have Delete.")
		return
	}
	var rows [][]string
	for _, r := range requests {
		rows = append(rows, []string{r.ID, r.Topic, strconv.Itoa(r.Keys), time.UnixMilli(r.Time).UTC().Format(time.RFC3339)})
	}
	command.WriteTable(env.Stdout, []string{"REQUEST", "TOPIC", "KEYS", "MADE"}, rows)
	fmt.Fprintln(env.Stdout)
}

// reportAll makes a report for each topic of the requests.
func (c *cluster) reportAll(ctx context.Context, requests []erase.Summary, deadline time.Time) ([]*eraseclient.Report, error) {
	reports, byTopic := []*eraseclient.Report{}, map[[16]byte][]erase.Summary{}
	for _, r := range requests {
		byTopic[r.TopicID] = append(byTopic[r.TopicID], r)
	}
	if len(requests) > 0 {
		c.SayLost()
	}
	for _, r := range requests {
		if own := byTopic[r.TopicID]; own[0] == r {
			report, err := c.Report(ctx, own, deadline)
			if err != nil {
				return reports, err
			}
			reports = append(reports, report)
		}
	}
	return reports, nil
}

func printReports(env command.Env, reports []*eraseclient.Report, asJSON bool) error {
	if asJSON {
		return command.WriteJSON(env.Stdout, reports)
	}
	for _, r := range reports {
		printReport(env.Stdout, r)
		fmt.Fprintln(env.Stdout)
	}
	if len(reports) > 0 {
		fmt.Fprint(env.Stdout, unreachable)
	}
	return nil
}

// finished keeps I2
func finished(reports ...*eraseclient.Report) error {
	if slices.ContainsFunc(reports, func(r *eraseclient.Report) bool { return !r.Erased }) {
		return errUnfinished
	}
	return nil
}

const forgetAbout = `Removes finished requests, with the digests of their keys. It refuses one that a table has not applied yet.
After that, a restore from an older backup brings their records back.
quire erase status lists the requests.`

func forget(env command.Env) *cobra.Command {
	v := newInvocation(env, &cobra.Command{
		Use:     "forget REQUEST... [--yes]",
		Short:   "remove finished erase requests",
		Long:    forgetAbout,
		Example: "  quire erase forget 4mxq7zkd2abc",
		Args:    command.Args(1, -1, "the id of a request"),
	})
	yes := command.YesFlag(v.Command)
	dryRun := command.DryRunFlag(v.Command)
	v.RunE = func(_ *cobra.Command, ids []string) error {
		return v.run(func(ctx context.Context, c *cluster) error {
			requests, err := c.List(ctx)
			if err != nil {
				return err
			}
			for _, id := range ids {
				if !slices.ContainsFunc(requests, func(r erase.Summary) bool { return r.ID == id }) {
					return fmt.Errorf("there is no erase request %q, or you lack Delete on its topic; see quire erase status", id)
				}
			}
			all := slices.Clone(requests)
			requests = slices.DeleteFunc(requests, func(r erase.Summary) bool { return !slices.Contains(ids, r.ID) })
			reports, err := c.reportAll(ctx, requests, v.connection.WaitEnd(ctx))
			if err != nil {
				return err
			} else if finished(reports...) != nil {
				return cmp.Or(printReports(env, reports, false), errors.New("a request can be removed only when no copy is left"))
			}
			if err := c.checkTables(ctx, reports, all); err != nil {
				return err
			}
			what := command.Count(int64(len(requests)), "erase request")
			if *dryRun {
				return command.PrintPlan(env, "Would remove "+what+".", false)
			}
			question := "Remove " + what + "? A restore from an older backup would then bring the records back."
			if err := command.Confirm(ctx, env, question, *yes); err != nil {
				return err
			}
			for _, r := range requests {
				if err := c.Change(ctx, r.Topic, map[string]string{metadata.ForgetErasePrefix + r.ID: "true"}, false); err != nil {
					return err
				}
			}
			fmt.Fprintf(env.Stdout, "Removed %s.\n", what)
			return nil
		})
	}
	return v.Command
}
