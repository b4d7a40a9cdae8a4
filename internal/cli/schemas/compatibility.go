package schemas

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
)

const compatibilityAbout = `Prints or sets the compatibility level of a subject. Without a subject, it is the registry's default.
With BACKWARD, a reader with a new schema can read the data of the last version. With FORWARD, a reader with the last version
can read new data. FULL is both, and NONE is neither. The levels that end in _TRANSITIVE apply to all earlier versions.`

func compatibility(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "compatibility [SUBJECT] [--set LEVEL]",
		Short:   "print or set a compatibility level",
		Long:    compatibilityAbout,
		Example: "  quire schema compatibility orders-value\n  quire schema compatibility orders-value --set FULL_TRANSITIVE",
		Args:    command.Args(0, 1, "a subject"),
	}
	t := targetFlags(c, connect.FlagsWithTimeout(c))
	wanted := c.Flags().String("set", "", "set the `LEVEL`")
	command.Offer(c.Flags(), "set", manage.CompatibilityLevels...)
	yes, asJSON := command.YesFlag(c), command.JSONFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		subject, sets := strings.Join(words, ""), c.Flags().Changed("set")
		var level sr.CompatibilityLevel
		if sets && level.UnmarshalText([]byte(strings.ReplaceAll(*wanted, "-", "_"))) != nil {
			return command.Usagef("no level %q: expected one of %s", *wanted, strings.Join(manage.CompatibilityLevels, ", "))
		}
		return t.run(func(ctx context.Context, r registry) error {
			if sets && *dryRun {
				want := declared.NewPartial()
				if subject == "" {
					want.Compatibility = level.String()
				} else {
					want.Subjects[subject] = declared.Subject{Compatibility: level.String()}
				}
				return r.preview(ctx, env, want, *asJSON)
			}
			if sets && subject == "" {
				question := fmt.Sprintf("Set the level of all subjects without their own to %v, in %s?", level, r.name)
				if err := command.Confirm(ctx, env, question, *yes); err != nil {
					return err
				}
			}
			current := level.String()
			var err error
			if sets {
				err = r.api.SetCompatibility(ctx, sr.SetCompatibility{Level: level}, subject)[0].Err
			} else {
				current, err = r.Compatibility(ctx, subject)
			}
			switch {
			case err != nil:
				return err
			case *asJSON:
				return command.WriteJSON(env.Stdout, map[string]string{"subject": subject, "compatibility": current})
			case !sets:
				fmt.Fprintln(env.Stdout, command.Printable(current))
			case subject == "":
				fmt.Fprintf(env.Stdout, "Set the default compatibility level to %s.\n", current)
			default:
				fmt.Fprintf(env.Stdout, "Set the compatibility level of %s to %s.\n", command.Printable(subject), current)
			}
			return nil
		})
	}
	return c
}
