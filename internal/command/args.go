package command

import (
	"slices"

	"github.com/spf13/cobra"
)

// Args declares from least to most arguments, none of them empty; most is -1 for any number. what names one, such as "a topic".
func Args(least, most int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if most >= 0 && len(args) > most {
			return Usagef("unexpected argument %q", args[most])
		}
		if len(args) < least || slices.Contains(args, "") {
			return Usagef("expected %s", what)
		}
		return nil
	}
}

// AtMostOneFile declares an optional properties file.
func AtMostOneFile(_ *cobra.Command, args []string) error {
	if len(args) > 1 {
		return Usagef("expected one properties file, got %d", len(args))
	}
	return nil
}

// NoArgs declares that a command takes no arguments.
var NoArgs = Args(0, 0, "")

// ArgsOr declares arguments by one of cobra's rules, with the usage error for those that break it.
func ArgsOr(rule cobra.PositionalArgs, complaint string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if rule(c, args) != nil {
			return Usagef("%s", complaint)
		}
		return nil
	}
}

// NotEmpty is a rule for ArgsOr: a command takes n arguments, none of them empty.
func NotEmpty(n int) cobra.PositionalArgs { return Args(n, n, "") }
