package schemas

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

const showExample = `  quire schema show orders-value
  quire schema show orders-value --version 2 --text >order.avsc
  quire schema show --id 7`

// A shownSchema has either a subject, or the versions that have the schema of an id.
type shownSchema struct {
	serde.SubjectVersion
	UsedBy []sr.SubjectVersion `json:"usedBy,omitempty"`
}

func show(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "show (SUBJECT [--version N] | --id ID)",
		Short:   "print a schema",
		Long:    "Prints a version of a subject, with its compatibility level and references, or the schema that has an id.",
		Example: showExample,
		Args:    command.Args(0, 1, "a subject"),
	}
	t := targetFlags(c, connect.FlagsWithTimeout(c))
	versionText := c.Flags().String("version", "latest", "print version `N`")
	id := c.Flags().Int32("id", 0, "print the schema with this `ID`")
	textOnly := c.Flags().Bool("text", false, "print only the text of the schema")
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		byID := c.Flags().Changed("id")
		version, err := parseVersion(*versionText)
		switch {
		case err != nil:
			return command.Usagef("--version: %v", err)
		case byID == (len(words) == 1):
			return command.Usagef("give either a subject or --id")
		case byID && c.Flags().Changed("version"):
			return command.Usagef("give either --version or --id")
		case byID && *id < 0:
			return command.Usagef("--id is negative")
		case *textOnly && *asJSON:
			return command.Usagef("give either --text or --json")
		}
		return t.run(func(ctx context.Context, r registry) (err error) {
			var s shownSchema
			if byID {
				s, err = r.schemaByID(ctx, int(*id))
			} else {
				s.SubjectVersion, err = r.DescribeVersion(ctx, words[0], version)
				err = r.withSuggestion(ctx, err, words[0])
			}
			if err != nil {
				return err
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, s)
			}
			text := serde.Readable(s.Schema)
			if !*textOnly {
				printFacts(env.Stdout, s)
			}
			if !*textOnly || command.IsTerminal(env.Stdout) {
				text = command.PrintableExcept(text, "\n\t")
			}
			fmt.Fprint(env.Stdout, text)
			return nil
		})
	}
	return c
}

func parseVersion(text string) (int, error) {
	if text == "latest" {
		return latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, fmt.Errorf("expected a version from 1, or latest, got %q", text)
	}
	return int(n), nil
}

func (r registry) schemaByID(ctx context.Context, id int) (shownSchema, error) {
	schema, err := r.api.SchemaByID(ctx, id)
	if err != nil {
		return shownSchema{}, err
	}
	s := shownSchema{SubjectVersion: serde.VersionOf(sr.SubjectSchema{ID: id, Schema: schema})}
	if s.UsedBy, err = r.api.SchemaVersionsByID(ctx, id); manage.IsNotOffered(err) {
		return s, nil
	}
	return s, err
}

func printFacts(stdout io.Writer, s shownSchema) {
	var rows [][]string
	add := func(name, value string) {
		if value != "" {
			rows = append(rows, []string{name + ":", value})
		}
	}
	if s.Subject != "" {
		add("Subject", s.Subject)
		add("Version", strconv.Itoa(s.Version))
		add("All versions", joinVersions(s.Versions))
	}
	add("Compatibility", s.Compatibility)
	add("Mode", s.Mode)
	add("ID", strconv.Itoa(s.ID))
	add("Type", s.Type)
	for _, use := range s.UsedBy {
		add("Used by", fmt.Sprintf("%s, version %d", use.Subject, use.Version))
	}
	for _, reference := range s.References {
		add("Reference", fmt.Sprintf("%s=%s:%d", reference.Name, reference.Subject, reference.Version))
	}
	command.WriteTable(stdout, nil, rows)
	fmt.Fprintln(stdout)
}

func joinVersions(versions []int) string {
	var texts []string
	for _, version := range versions {
		texts = append(texts, strconv.Itoa(version))
	}
	return strings.Join(texts, ", ")
}
