package schemas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
)

const deleteAbout = `Deletes a subject, or one of its versions, after asking.
The deletion is soft: consumers still find the schemas by their ids. After --permanent they do not, and cannot decode the records
that were written with them. --permanent also deletes what was soft-deleted before.`

const deleteExample = `  quire schema delete orders-value --version 3
  quire schema delete orders-value --permanent`

// A deletion is of a whole subject if version is 0.
type deletion struct {
	Subject   string `json:"subject"`
	Versions  []int  `json:"versions"`
	Permanent bool   `json:"permanent"`
	version   int
}

func remove(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "delete SUBJECT [--version N] [--permanent]",
		Short:   "delete a subject or a version",
		Long:    deleteAbout,
		Example: deleteExample,
		Args:    command.Args(1, 1, "a subject"),
	}
	t := targetFlags(c, connect.FlagsWithTimeout(c))
	version := c.Flags().Int32("version", 0, "delete only version `N`")
	permanent := c.Flags().Bool("permanent", false, "delete permanently, so that the ids no longer work")
	yes, asJSON := command.YesFlag(c), command.JSONFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		if c.Flags().Changed("version") && *version < 1 {
			return command.Usagef("--version must be at least 1")
		}
		d := &deletion{Subject: words[0], Permanent: *permanent, version: int(*version)}
		return t.run(func(ctx context.Context, r registry) error {
			shown, err := d.preview(ctx, r)
			if err != nil {
				return err
			}
			var warning string
			for _, line := range shown.Lines {
				if line.Tone != plan.Plain {
					warning = line.Text
				}
			}
			if *dryRun {
				verb := "soft-delete"
				if d.Permanent {
					verb = "permanently delete"
				}
				return command.PrintPlan(env, strings.TrimSpace(fmt.Sprintf("Would %s %v from %s. %s", verb, d, r.name, warning)), *asJSON)
			}
			if warning != "" {
				fmt.Fprintln(env.Stderr, "Warning:", command.Printable(warning))
			}
			question, done := fmt.Sprintf("Delete %v from %s?", d, r.name), fmt.Sprintf("Soft-deleted %v.", d)
			if d.Permanent {
				question = fmt.Sprintf("Permanently delete %v from %s, so that its records cannot be decoded?", d, r.name)
				done = fmt.Sprintf("Permanently deleted %v.", d)
			}
			if !*yes {
				again := func() (*plan.Preview, error) { return d.preview(ctx, r) }
				if err := connect.Confirm(ctx, env, shown, question, again); err != nil {
					return err
				}
			}
			if err := d.run(ctx, r); err != nil {
				return err
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, d)
			}
			fmt.Fprintln(env.Stdout, done)
			return nil
		})
	}
	return c
}

func (d *deletion) String() string {
	if d.version != 0 {
		return fmt.Sprintf("version %d of %s", d.version, command.Printable(d.Subject))
	}
	return fmt.Sprintf("subject %s (%s)", command.Printable(d.Subject), command.Count(int64(len(d.Versions)), "version"))
}

// preview finds the versions, and the topics whose producers the deletion can stop. It has at most one line that is not plain.
func (d *deletion) preview(ctx context.Context, r registry) (*plan.Preview, error) {
	if err := d.findVersions(ctx, r); err != nil {
		return nil, err
	}
	if r.cluster == nil {
		return plan.SchemaDeletion(d.Subject, d.Versions, nil), nil
	}
	topics, err := builtin.TopicsThatValidate(ctx, r.cluster, d.Subject)
	if err != nil {
		p := plan.SchemaDeletion(d.Subject, d.Versions, nil)
		p.Sayf(plan.Warning, "The topics that validate records by this subject could not be listed (%v).", err)
		return p, nil
	}
	return plan.SchemaDeletion(d.Subject, d.Versions, topics), nil
}

// findVersions sets the versions that would be deleted, and fails if there are none.
func (d *deletion) findVersions(ctx context.Context, r registry) error {
	all, err := r.api.SubjectVersions(sr.WithParams(ctx, sr.ShowDeleted), d.Subject)
	if err != nil {
		return r.withSuggestion(ctx, err, d.Subject)
	}
	if d.version != 0 && !slices.Contains(all, d.version) {
		return fmt.Errorf("subject %q has no version %d", d.Subject, d.version)
	}
	d.Versions = all
	if !d.Permanent {
		if d.Versions, err = r.api.SubjectVersions(ctx, d.Subject); err != nil && !manage.HasSchemaCode(err, sr.ErrSubjectNotFound) {
			return err
		}
	}
	d.Versions = slices.DeleteFunc(d.Versions, func(version int) bool { return d.version != 0 && version != d.version })
	if len(d.Versions) == 0 {
		return errors.New("it is soft-deleted already: --permanent deletes it permanently")
	}
	return nil
}

// run deletes softly first, as a registry demands.
func (d *deletion) run(ctx context.Context, r registry) error {
	remove := func(how sr.DeleteHow) error {
		if d.version != 0 {
			return r.api.DeleteSchema(ctx, d.Subject, d.version, how)
		}
		_, err := r.api.DeleteSubject(ctx, d.Subject, how)
		return err
	}
	err := remove(sr.SoftDelete)
	wasSoftDeleted := manage.HasSchemaCode(err, sr.ErrSubjectSoftDeleted, sr.ErrSchemaVersionSoftDeleted)
	if !d.Permanent || (err != nil && !wasSoftDeleted) {
		return err
	}
	if err := remove(sr.HardDelete); err != nil {
		return fmt.Errorf("%v is soft-deleted, but its permanent deletion has failed: %s", d, manage.ExplainRegistry(ctx, err, r.name))
	}
	return nil
}
