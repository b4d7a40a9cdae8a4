package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/command"
)

const completionAbout = `Prints a shell completion script for quire and the kafka-* links. It completes commands, flags, their
values, config keys, and the names of topics, groups, users and profiles. To install it:
  bash  echo 'source <(quire completion bash)' >> ~/.bashrc
  zsh   quire completion zsh > "${fpath[1]}/_quire"
  fish  quire completion fish > ~/.config/fish/conf.d/quire.fish`

// completion is `quire completion`.
func completion(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "completion",
		Short:   "print a completion script for bash, zsh or fish",
		Long:    completionAbout,
		Example: "  source <(quire completion bash)",
	}
	for _, shell := range []string{"bash", "fish", "zsh"} {
		c.AddCommand(&cobra.Command{
			Use:   shell,
			Short: "print the script for " + shell,
			Args:  command.NoArgs,
			Run:   func(*cobra.Command, []string) { fmt.Fprint(env.Stdout, completionScript(shell)) },
		})
	}
	return command.Group(c, nil, completionWords(env))
}

// exitNoFiles tells a completion script not to offer file names.
const exitNoFiles = 3

// completionWords is what the scripts call. Users have installed them, so its arguments must stay as they are.
func completionWords(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "words [--files] -- WORD...", Hidden: true, Args: cobra.ArbitraryArgs}
	askedForFiles := c.Flags().Bool("files", false, "exit with 3 unless a file name can complete the last word")
	c.RunE = func(_ *cobra.Command, line []string) error {
		words, files, err := completions(line)
		if err != nil {
			return err
		}
		for _, word := range words {
			fmt.Fprintln(env.Stdout, word)
		}
		if *askedForFiles && !files {
			return command.Exit(exitNoFiles)
		}
		return nil
	}
	return c
}

// completions asks cobra for the words that can complete the last word of a command line, and whether a file name can.
func completions(line []string) (words []string, files bool, err error) {
	if len(line) == 0 {
		return nil, false, nil
	}
	line = withoutMistakes(line)
	var answer strings.Builder
	env := command.Env{Stdout: &answer, Stderr: io.Discard}
	root := Root(env)
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	c, _, err := root.Find(line[:len(line)-1])
	if err != nil {
		return nil, false, err
	}
	if err := registerFlagValues(c); err != nil {
		return nil, false, err
	}
	command.Execute(root, env, append([]string{cobra.ShellCompNoDescRequestCmd}, line...))

	// cobra prints a line for each word, and then its directive. After --flag= it prints only the values.
	var flagPrefix string
	if flag, _, joined := strings.Cut(line[len(line)-1], "="); joined && strings.HasPrefix(flag, "-") {
		flagPrefix = flag + "="
	}
	lines := strings.Split(strings.TrimSuffix(answer.String(), "\n"), "\n")
	for _, word := range lines[:len(lines)-1] {
		words = append(words, flagPrefix+word)
	}
	return words, lines[len(lines)-1] == fmt.Sprintf(":%d", cobra.ShellCompDirectiveDefault), nil
}

// withoutMistakes keeps only the command and the last word of a line that has an invalid flag, after which cobra completes nothing.
func withoutMistakes(line []string) []string {
	before, last := line[:len(line)-1], line[len(line)-1:]
	c, rest, err := Root(command.Env{Stdout: io.Discard, Stderr: io.Discard}).Find(before)
	if err != nil {
		return line
	}
	err = c.ParseFlags(rest)
	if _, completesValue := errors.AsType[*pflag.ValueRequiredError](err); err == nil || completesValue {
		return line
	}
	return slices.Concat(strings.Fields(c.CommandPath())[1:], last)
}

// placeholderValues completes a flag by its placeholder: the word in backquotes in its description.
var placeholderValues = map[string]cobra.CompletionFunc{
	"FILE":      command.CompleteFiles,
	"DIRECTORY": command.CompleteFiles,
	"TOPIC":     connect.CompleteTopics,
	"GROUP":     groups.Complete,
	"USER":      connect.CompleteUsers,
	"PROFILE":   connect.CompleteProfiles,
}

// registerFlagValues tells cobra how to complete the values of a command's flags.
func registerFlagValues(c *cobra.Command) (err error) {
	register := func(f *pflag.Flag) {
		placeholder, _ := pflag.UnquoteUsage(f)
		complete := placeholderValues[placeholder]
		if words := command.Offered(f); words != nil {
			complete = command.CompleteWords(func() []string { return words })
		}
		if complete != nil {
			err = errors.Join(err, c.RegisterFlagCompletionFunc(f.Name, complete))
		}
	}
	c.LocalFlags().VisitAll(register)
	c.InheritedFlags().VisitAll(register)
	return err
}
