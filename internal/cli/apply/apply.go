package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
)

// exitDrift is the exit code of --check if the cluster differs.
const exitDrift = 3

const about = `Makes a cluster have the topics, schemas, users, rights, quotas and configs that YAML files declare.
FILE may be a directory, or - for standard input. quire export writes such a file.
It checks everything first, shows a plan with its consequences, and asks. After an interruption, run it again.
It deletes a topic, a subject or a user only if a file says absent: true. What the files name has exactly the listed configs and rights.`

const example = `  quire apply kafka.yaml --dry-run
  quire apply teams/ --yes
  quire apply teams/ --check`

// A run has the flags of quire apply.
type run struct {
	env                                       command.Env
	dryRun, check, yes, deleteRecords, asJSON *bool
	// planID is nil without --plan.
	planID *string
}

// Command is `quire apply`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "apply FILE...",
		Short:             "make the cluster have what files declare, after showing a plan",
		Long:              about,
		Example:           example,
		Args:              command.Args(1, -1, "a file or a directory"),
		ValidArgsFunction: command.CompleteFiles,
	}
	onCluster := clusterFlags(c)
	r := run{env: env, dryRun: command.DryRunFlag(c), yes: command.YesFlag(c), asJSON: command.JSONFlag(c)}
	r.check = c.Flags().Bool("check", false, fmt.Sprintf("like --dry-run, but exit with %d if the cluster differs", exitDrift))
	r.deleteRecords = c.Flags().Bool("delete-records", false, "allow a plan that deletes records, which --yes does not")
	planID := c.Flags().String("plan", "", "change nothing unless the plan has this `ID`, which a dry run has printed")
	c.RunE = func(_ *cobra.Command, paths []string) error {
		if c.Flags().Changed("plan") {
			r.planID = planID
		}
		if slices.Contains(paths, declared.Stdin) { // it cannot also bring an answer
			r.env.Terminal = false
		}
		want, err := declared.Read(paths, env.Stdin)
		if err != nil {
			return err
		}
		return onCluster(func(ctx context.Context, cluster plan.Cluster) error { return r.run(ctx, cluster, want) })
	}
	return c
}

func (r run) run(ctx context.Context, cluster plan.Cluster, want *declared.Set) error {
	p, err := plan.Make(ctx, cluster, want)
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	onlyShows, messages := *r.dryRun || *r.check, r.env.Stdout
	if *r.asJSON {
		messages = r.env.Stderr
		err = connect.WritePlanJSON(r.env.Stdout, p, onlyShows)
	} else {
		err = writePlan(r.env.Stdout, p, cluster.Address())
	}
	if err == nil && !onlyShows && p.Ready() != nil {
		err = fmt.Errorf("%w\nNothing was changed", p.Ready())
	}
	switch {
	case err == nil && len(p.Changes) == 0 && *r.check && p.Differs:
		return command.Exit(exitDrift)
	case err != nil || len(p.Changes) == 0:
		return err
	case r.planID != nil && p.Preview().Check(*r.planID) != nil:
		return fmt.Errorf("the plan is now %s, and not %q: the cluster or the files have changed, so review it again; nothing was changed",
			p.ID, *r.planID)
	case onlyShows:
		if _, err := fmt.Fprintln(messages, "Nothing was changed."); err != nil || !*r.check {
			return err
		}
		return command.Exit(exitDrift)
	}
	if p, err = r.confirm(ctx, p); err != nil {
		return err
	}
	if err := p.Apply(ctx); err != nil {
		return err
	}
	_, err = fmt.Fprintf(messages, "Applied plan %s.\n", p.ID)
	return err
}

func writePlan(w io.Writer, p *plan.Plan, address string) error {
	summary := fmt.Sprintf("Plan %s for %s: %s.", p.ID, address, p.Summary())
	if len(p.Changes) == 0 {
		summary = fmt.Sprintf("There is nothing to change on %s.", address)
	} else if p.DeletesRecords() {
		summary += " It deletes records."
	}
	_, err := fmt.Fprintf(w, "%s%s\n", connect.PlanText(p), command.Printable(summary))
	return err
}

// confirm returns the plan to apply.
func (r run) confirm(ctx context.Context, p *plan.Plan) (_ *plan.Plan, err error) {
	isAllowed := func() bool { return *r.deleteRecords || !p.DeletesRecords() }
	if isAllowed() && !*r.yes {
		if p, err = connect.ConfirmPlan(ctx, r.env, p, "Apply this plan?"); err != nil {
			return nil, err
		}
	}
	if !isAllowed() {
		return nil, errors.New("the plan deletes records, which needs --delete-records; nothing was changed")
	}
	return p, nil
}
