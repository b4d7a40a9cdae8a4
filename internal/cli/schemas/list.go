package schemas

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/serde"
)

const listAbout = `Lists the subjects that you may read, with the latest version and the compatibility level of each.
That takes two requests for each subject, so give a PREFIX or --names in a large registry.
It warns of damaged records in the registry's topic, if you may read that.`

func list(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list [PREFIX]",
		Short:   "list subjects",
		Long:    listAbout,
		Example: "  quire schema list\n  quire schema list orders- --json",
		Args:    command.Args(0, 1, "a prefix"),
	}
	t := targetFlags(c, connect.FlagsWithStepTimeout(c))
	namesOnly := c.Flags().Bool("names", false, "print only the names")
	deleted := c.Flags().Bool("deleted", false, "print the names of the soft-deleted subjects instead")
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		return t.run(func(ctx context.Context, r registry) error {
			subjects, err := r.listSubjects(ctx, strings.Join(words, ""), *deleted)
			if err != nil {
				return err
			}
			if err := r.warnOfDamage(ctx, env.Stderr); err != nil {
				return err
			}
			if *namesOnly || *deleted {
				return printNames(env.Stdout, subjects, *asJSON)
			}
			all := []serde.SubjectSummary{}
			for some := range slices.Chunk(subjects, 100) {
				summaries, err := r.Summarize(ctx, some)
				if err != nil {
					return err
				}
				all = append(all, summaries...)
				deadline.Renew(ctx)
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, all)
			}
			printSummaries(env, all)
			return nil
		})
	}
	return c
}

// listSubjects filters by itself, because not every registry knows the parameters subjectPrefix and deletedOnly.
func (r registry) listSubjects(ctx context.Context, prefix string, deleted bool) ([]string, error) {
	subjects, err := r.api.Subjects(ctx)
	if err != nil {
		return nil, err
	}
	slices.Sort(subjects)
	if deleted {
		live := subjects
		if subjects, err = r.api.Subjects(sr.WithParams(ctx, sr.ShowDeleted)); err != nil {
			return nil, err
		}
		slices.Sort(subjects)
		subjects = slices.DeleteFunc(subjects, func(subject string) bool {
			_, isLive := slices.BinarySearch(live, subject)
			return isLive
		})
	}
	return slices.DeleteFunc(subjects, func(subject string) bool { return !strings.HasPrefix(subject, prefix) }), nil
}

// warnOfDamage is silent for a registry that is not Quire's, and for a user who may not read the whole registry.
func (r registry) warnOfDamage(ctx context.Context, stderr io.Writer) error {
	const shownMax = 10
	var damaged []schemaregistry.Damage
	err := r.api.Do(ctx, http.MethodGet, "/quire/damaged-records", nil, &damaged)
	isUnknown := !r.IsBuiltIn() && ctx.Err() == nil
	if err != nil && !isUnknown && !manage.HasSchemaStatus(err, http.StatusForbidden) {
		return err
	}
	for _, d := range damaged[:min(len(damaged), shownMax)] {
		fmt.Fprintf(stderr, "Warning: the record at offset %d of %s is damaged, and is ignored: %s (key %s).\n",
			d.Offset, schemaregistry.Topic, command.Printable(d.Problem), command.Printable(strconv.Quote(d.Key)))
	}
	if len(damaged) > shownMax {
		fmt.Fprintf(stderr, "Warning: %d more are damaged.\n", len(damaged)-shownMax)
	}
	return nil
}

func printNames(stdout io.Writer, subjects []string, asJSON bool) error {
	if asJSON {
		return command.WriteJSON(stdout, append([]string{}, subjects...))
	}
	var text strings.Builder
	for _, subject := range subjects {
		text.WriteString(command.Printable(subject) + "\n")
	}
	fmt.Fprint(stdout, text.String())
	return nil
}

func printSummaries(env command.Env, all []serde.SubjectSummary) {
	var rows [][]string
	for _, s := range all {
		row := []string{s.Subject, strconv.Itoa(s.Version), strconv.Itoa(s.ID), s.Type, s.Compatibility}
		if s.Error != "" {
			fmt.Fprintf(env.Stderr, "Warning: %s.\n", command.Printable(s.Error))
			row = []string{s.Subject, "-", "-", "-", "-"}
		}
		rows = append(rows, row)
	}
	command.WriteTable(env.Stdout, []string{"SUBJECT", "VERSION", "ID", "TYPE", "COMPATIBILITY"}, rows)
}
