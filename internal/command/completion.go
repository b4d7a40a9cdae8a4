package command

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// CompleteFiles lets the shell complete the names of files and directories.
func CompleteFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// CompleteWords completes the words that a function lists.
func CompleteWords(list func() []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return Matching(list(), typed), cobra.ShellCompDirectiveNoFileComp
	}
}

// ByPosition completes each argument with the function at its position, and later ones with nothing.
func ByPosition(functions ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(functions) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return functions[len(args)](c, args, typed)
	}
}

// Matching returns the words that complete what was typed. After a comma, they complete the next item of a list.
func Matching(words []string, typed string) (matches []string) {
	earlierItems := typed[:strings.LastIndexByte(typed, ',')+1]
	for _, word := range words {
		if strings.HasPrefix(earlierItems+word, typed) {
			matches = append(matches, earlierItems+word)
		}
	}
	return matches
}

const wordsAnnotation = "words"

// Offer declares the known values of a flag that is already defined. Commands do not call RegisterFlagCompletionFunc, because
// cobra keeps those functions, and with them the whole tree, in a global map for ever.
func Offer(flags *pflag.FlagSet, name string, words ...string) {
	flags.Lookup(name).Annotations = map[string][]string{wordsAnnotation: words}
}

// Offered returns the values that Offer has declared for a flag.
func Offered(f *pflag.Flag) []string { return f.Annotations[wordsAnnotation] }
