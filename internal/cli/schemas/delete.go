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
			if err := d.findVersions(ctx, r); err != nil {
				return err
			}
			warning := d.warning(ctx, r)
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
			if err := command.Confirm(ctx, env, question, *yes); err != nil {
				return err
			}
			if !*yes {
				if err := d.checkVersions(ctx, r); err != nil {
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

// warning names the topics whose producers the deletion can stop, or is "".
func (d *deletion) warning(ctx context.Context, r registry) string {
	if r.cluster == nil {
		return ""
	}
	switch topics, err := builtin.TopicsThatValidate(ctx, r.cluster, d.Subject); {
	case err != nil:
		return fmt.Sprintf("The topics that validate records by this subject could not be listed (%v).", err)
	case len(topics) > 0:
		return fmt.Sprintf("Validation will then refuse new records of the deleted versions in topic %s.", strings.Join(topics, ", "))
	}
	return ""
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

// checkVersions fails if the versions have changed since the question. A registry deletes all that a subject has by then.
func (d *deletion) checkVersions(ctx context.Context, r registry) error {
	shown := d.Versions
	if err := d.findVersions(ctx, r); err != nil {
		return err
	}
	if !slices.Equal(d.Versions, shown) {
		return fmt.Errorf("the versions of subject %q have changed since they were shown; nothing was deleted", d.Subject)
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
