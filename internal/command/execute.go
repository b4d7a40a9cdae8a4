package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// cobra's options are global, so they are set once, before any command runs.
func init() {
	cobra.EnableCommandSorting = false // the help lists commands in the order of their declaration
	cobra.MousetrapHelpText = ""       // on Windows, Explorer may start the program too
}

// Execute runs a command line on a tree of commands, reports its error, and returns the exit code. A tree holds the values of
// its flags, so it serves one command line.
func Execute(root *cobra.Command, env Env, args []string) int {
	root.SetOut(env.Stdout)
	root.SetErr(env.Stderr)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(FlagError)
	SetUsage(root)
	root.CompletionOptions.DisableDefaultCmd = true

	args = helpAsFlag(root, args)
	if parent := flagsBeforeSubcommand(root, args); parent != nil {
		return Report(parent, Usagef(flagsFirst))
	}
	root.SetArgs(append([]string{}, args...)) // with nil, cobra would read os.Args
	return Report(root.ExecuteC())
}

// SetUsage makes the help of a tree of commands list a switch as --json. pflag would write --json[=true|false].
func SetUsage(root *cobra.Command) {
	type plain struct{ pflag.Value } // hides the method IsBoolFlag
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
			flags.VisitAll(func(f *pflag.Flag) {
				if f.Value.Type() == "bool" {
					f.Value = plain{f.Value}
				}
			})
		}
		return printUsage(c)
	})
}

// helpAsFlag rewrites quire help COMMAND as quire COMMAND --help, so that each of Kafka's tools prints its own help.
func helpAsFlag(root *cobra.Command, args []string) []string {
	if len(args) < 2 || args[0] != "help" {
		return args
	}
	if c, _, err := root.Find(args[1:2]); err != nil || c == root {
		return args
	}
	return slices.Concat(args[1:], []string{"--help"})
}

const flagsFirst = "expected a command before the flags"

// flagsBeforeSubcommand returns the command whose subcommand follows a flag, or nil. Only a command with persistent flags allows
// that. cobra would guess whether the flag takes a value, and so run quire topic --yes list delete as a deletion of "list".
func flagsBeforeSubcommand(root *cobra.Command, args []string) (parent *cobra.Command) {
	c, _, err := root.Find(args)
	if err != nil {
		return nil // cobra reports it
	}
	for position := strings.Count(c.CommandPath(), " ") - 1; c.HasParent(); c, position = c.Parent(), position-1 {
		inPlace := args[position] == c.Name() || c.HasAlias(args[position])
		if !inPlace && !c.Parent().HasPersistentFlags() {
			parent = c.Parent()
		}
	}
	return parent
}

// groupAnnotation marks the commands that Group has made.
const groupAnnotation = "group"

// Group makes c a command that only holds subcommands, and whose use without one is a usage error. Its persistent flags must be
// defined already. elsewhere maps a word that is no subcommand to the command that does that work, such as "quire consume".
func Group(c *cobra.Command, elsewhere map[string]string, subcommands ...*cobra.Command) *cobra.Command {
	c.AddCommand(subcommands...)
	c.Annotations = map[string]string{groupAnnotation: "true"}
	c.Args = cobra.ArbitraryArgs
	c.SuggestionsMinimumDistance = 2
	c.Flags().SetInterspersed(c.HasPersistentFlags()) // the flags after a mistyped subcommand are not the mistake
	c.RunE = func(c *cobra.Command, args []string) error {
		complaint := "expected a command"
		if len(args) > 0 {
			complaint = fmt.Sprintf("no command %q", args[0])
			if meant := cmp.Or(elsewhere[args[0]], Suggestion(c, args[0])); meant != "" {
				return Usagef("%s; did you mean %s?", complaint, meant)
			}
		}
		c.PrintErrf("%s: %s\n\n%s", c.CommandPath(), complaint, c.UsageString())
		return Exit(ExitUsage)
	}
	return c
}
