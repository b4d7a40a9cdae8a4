package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/command"
)

var exportAbout = `Prints what the cluster has as a file for quire apply: all of it, or some of the sections
` + strings.Join(declared.Sections, ", ") + `.
It prints no password, and names a variable for each instead. For the records of a topic, see quire consume.`

const exportExample = `  quire export >kafka.yaml
  quire export topics schemas
  quire export --json-schema >quire.schema.json`

// Export is `quire export`.
func Export(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "export [SECTION...]",
		Short:             "print the cluster's topics, schemas, users and configs as YAML",
		Long:              exportAbout,
		Example:           exportExample,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: command.CompleteWords(func() []string { return declared.Sections }),
	}
	onCluster := clusterFlags(c)
	jsonSchema := c.Flags().Bool("json-schema", false, "print the JSON Schema of such files instead, for an editor")
	c.RunE = func(_ *cobra.Command, sections []string) error {
		for _, word := range sections {
			if !slices.Contains(declared.Sections, word) {
				expected := strings.Join(declared.Sections, ", ")
				return command.Usagef("no section %q: expected %s; quire consume prints records", word, expected)
			}
		}
		if *jsonSchema {
			return command.WriteJSON(env.Stdout, declared.JSONSchema())
		}
		if len(sections) == 0 {
			sections = declared.Sections
		}
		return onCluster(func(ctx context.Context, cluster plan.Cluster) error {
			set, notes, err := plan.Export(ctx, cluster, sections)
			if err != nil {
				return fmt.Errorf("%w\nTo export the rest, name the other sections", err)
			}
			for _, note := range notes {
				fmt.Fprintln(env.Stderr, "Note:", command.Printable(note))
			}
			return set.Write(env.Stdout)
		})
	}
	return c
}
