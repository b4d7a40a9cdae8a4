package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/cli/serve"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
)

// scriptSuffix ends the names of Kafka's scripts. A tool runs with or without it.
const scriptSuffix = ".sh"

func findTool(name string) (kafkatools.Tool, bool) {
	for _, tool := range kafkatools.Tools(serve.Node) {
		if tool.Name == strings.TrimSuffix(name, scriptSuffix) {
			return tool, true
		}
	}
	return kafkatools.Tool{}, false
}

// toolLinks returns every name by which a link runs one of Kafka's tools.
func toolLinks() (names []string) {
	for _, tool := range kafkatools.Tools(serve.Node) {
		names = append(names, tool.Name, tool.Name+scriptSuffix)
	}
	return names
}

// toolCommands declares Kafka's tools. cobra passes each its command line as it is, --help included.
func toolCommands(env command.Env) (commands []*cobra.Command) {
	for _, tool := range kafkatools.Tools(serve.Node) {
		commands = append(commands, &cobra.Command{
			Use:                tool.Name,
			Aliases:            []string{tool.Name + scriptSuffix},
			SuggestFor:         []string{strings.TrimPrefix(tool.Name, kafkatools.Prefix)},
			Short:              tool.Summary,
			DisableFlagParsing: true,
			ValidArgsFunction:  completeTool(tool),
			RunE:               func(_ *cobra.Command, args []string) error { return command.Exit(tool.Run(env, args)) },
		})
	}
	return commands
}

// toolOptionValues completes the options of Kafka's tools whose values are names.
var toolOptionValues = map[string]cobra.CompletionFunc{"--topic": connect.CompleteTopics, "--group": groups.Complete}

// completeTool completes the command line of one of Kafka's tools. These declare no kinds of values, so any other may be a file.
func completeTool(tool kafkatools.Tool) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		var subcommand, previous string
		if i := slices.IndexFunc(args, func(w string) bool { return slices.Contains(tool.Subcommands, w) }); i >= 0 {
			subcommand = args[i]
		}
		if len(args) > 0 {
			previous = args[len(args)-1]
		}
		option, value, joined := strings.Cut(typed, "=")
		switch {
		case joined && toolOptionValues[option] != nil:
			return toolOptionValues[option](c, args, value)
		case !joined && strings.HasPrefix(typed, "-"):
			return command.Matching(toolOptions(tool, subcommand), typed), cobra.ShellCompDirectiveNoFileComp
		case toolOptionValues[previous] != nil:
			return toolOptionValues[previous](c, args, typed)
		case tool.Subcommands != nil && subcommand == "" && !strings.HasPrefix(previous, "-"):
			return command.Matching(tool.Subcommands, typed), cobra.ShellCompDirectiveNoFileComp
		}
		return command.CompleteFiles(c, args, typed)
	}
}

// toolOptions reads the options of one of Kafka's tools from its help, and from the help of its subcommand, if one is given.
func toolOptions(tool kafkatools.Tool, subcommand string) []string {
	options := optionsInHelp(tool, "--help")
	if subcommand != "" {
		options = append(options, optionsInHelp(tool, subcommand, "--help")...)
	}
	if len(options) == 0 { // kafka-e2e-latency reads a single argument as the old form of its command line
		options = optionsInHelp(tool, "--topic=x", "--help")
	}
	slices.Sort(options)
	return slices.Compact(options)
}

// optionsInHelp returns the options at the start of the lines that a tool prints.
func optionsInHelp(tool kafkatools.Tool, args ...string) (options []string) {
	var help strings.Builder
	tool.Run(command.Env{Stdin: strings.NewReader(""), Stdout: &help, Stderr: &help}, args)
	for line := range strings.Lines(help.String()) {
		if strings.HasPrefix(line, strings.Repeat(" ", command.HelpColumn)) {
			continue // a description, which may mention options
		}
		for word := range strings.FieldsSeq(line) {
			word = strings.TrimRight(strings.TrimLeft(word, "[("), "],:).")
			if strings.HasPrefix(word, "--") && !strings.ContainsAny(word, "'`\"=<|") && !strings.HasSuffix(word, "-") {
				options = append(options, word)
			}
			if !strings.HasPrefix(word, "-") && word != "*" {
				break // the description begins here
			}
		}
	}
	return options
}
