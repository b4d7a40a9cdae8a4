package command

import (
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/base/units"
)

// JSONFlag defines --json.
func JSONFlag(c *cobra.Command) *bool { return c.Flags().Bool("json", false, "print JSON") }

// YesFlag defines --yes, for Confirm.
func YesFlag(c *cobra.Command) *bool { return c.Flags().BoolP("yes", "y", false, "do not ask") }

// DryRunFlag defines --dry-run.
func DryRunFlag(c *cobra.Command) *bool {
	return c.Flags().Bool("dry-run", false, "show what would change, and change nothing")
}

// DurationFlag defines a flag whose value units.ParseDuration reads.
func DurationFlag(flags *pflag.FlagSet, name string, value time.Duration, usage string) *time.Duration {
	flags.Var((*durationValue)(&value), name, usage)
	return &value
}

type durationValue time.Duration

func (d *durationValue) Type() string { return "duration" }

func (d *durationValue) String() string {
	if *d == 0 {
		return "0" // the help then shows no default
	}
	return units.FormatDuration(time.Duration(*d))
}

func (d *durationValue) Set(text string) error {
	value, err := units.ParseDuration(text)
	*d = durationValue(value)
	return err
}
