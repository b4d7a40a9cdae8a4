package command

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// A Subcommand is the second word of a command, such as list in `quire topic list`.
type Subcommand struct {
	Name, Summary string
	Run           Func
}

// Dispatch runs the subcommand that args begin with. name is the command so far, such as "quire topic".
// Shell completion reads the subcommands from the help that it prints.
func Dispatch(env Env, name string, subs []Subcommand, args []string) int {
	usage := func(w io.Writer) {
		fmt.Fprintf(w, "Usage: %s COMMAND\n\nCommands:\n", name)
		var rows [][]string
		for _, s := range subs {
			rows = append(rows, []string{"", s.Name, s.Summary})
		}
		WriteTable(w, nil, rows)
		fmt.Fprintf(w, "\nSee %s COMMAND --help.\n", name)
	}
	if len(args) > 1 && args[0] == "help" {
		args = append(slices.Clone(args[1:]), "--help")
	}
	complaint := "expected a command"
	switch {
	case len(args) == 0:
	case args[0] == "help" || args[0] == "--help" || args[0] == "-h":
		usage(env.Stdout)
		return ExitOK
	case strings.HasPrefix(args[0], "-"):
		complaint += " before the flags"
	default:
		var names []string
		for _, s := range subs {
			if s.Name == args[0] {
				return s.Run(env, args[1:])
			}
			names = append(names, s.Name)
		}
		complaint = fmt.Sprintf("no command %q%s", args[0], DidYouMean(names, args[0]))
	}
	fmt.Fprintf(env.Stderr, "%s: %s\n\n", name, complaint)
	usage(env.Stderr)
	return ExitUsage
}

// DidYouMean is the end of a complaint about an unknown word: "; did you mean NAME?", or "" if no name is near.
func DidYouMean(names []string, word string) string {
	if near := Nearest(names, word); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}
