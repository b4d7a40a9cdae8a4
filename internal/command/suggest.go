package command

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/config"
)

// foreignFlags maps flags of Kafka's tools and of rpk to the flag that does their work here, with its value if that is fixed.
var foreignFlags = map[string]string{
	"brokers": "bootstrap-server", "broker-list": "bootstrap-server", "from-beginning": "from start", "offset": "from",
	"max-messages": "count", "num": "count", "replicas": "replication-factor", "no-confirm": "yes",
	"execute": "yes", "format": "json", "output": "json", "timeout-ms": "timeout",
}

// FlagError turns an error of the flag parser into a usage error. For an unknown flag it adds the one that was probably meant.
func FlagError(c *cobra.Command, err error) error {
	if c.Flags().Changed("help") { // what follows -h does not matter, so -help works too
		return pflag.ErrHelp
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return Usagef("%v", err)
	}
	if c.Annotations[groupAnnotation] != "" && !c.HasPersistentFlags() {
		return Usagef(flagsFirst)
	}
	meant := foreignFlags[unknown.GetSpecifiedName()]
	if name, _, _ := strings.Cut(meant, " "); c.Flags().Lookup(name) != nil {
		return Usagef("%v; did you mean --%s?", err, meant)
	}
	if name := unknown.GetSpecifiedName(); takesArgument(c, name) {
		return Usagef("%v; the %s is an argument, so leave out --%[2]s", err, name)
	}
	var names []string
	c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := Nearest(names, unknown.GetSpecifiedName()); near != "" {
		return Usagef("%v; did you mean --%s?", err, near)
	}
	return Usagef("%v", err)
}

// takesArgument reports whether a command's usage has an argument of that name before its flags.
func takesArgument(c *cobra.Command, name string) bool {
	arguments, _, _ := strings.Cut(c.Use, "--")
	words := strings.FieldsFunc(arguments, func(r rune) bool { return r < 'A' || r > 'Z' })
	if c.HasParent() && c.Parent().Name() == name && slices.Contains(words, "NAME") { // as in "topic create NAME"
		return true
	}
	return len(name) > 1 && slices.Contains(words, strings.ToUpper(name))
}

// Suggestion returns the subcommands that are similar to a word, or "".
func Suggestion(c *cobra.Command, word string) string {
	if word == "" { // every name begins with it
		return ""
	}
	return strings.Join(c.SuggestionsFor(word), " or ")
}

// Nearest returns the name that is most similar to a word, or "" if none is similar enough.
func Nearest(names []string, word string) string {
	table := make([]config.Option, len(names))
	for i, name := range names {
		table[i].Key = name
	}
	return config.Nearest(table, word)
}

// DidYouMean returns the end of an error about an unknown word: "; did you mean NAME?", or "" if no name is near.
func DidYouMean(names []string, word string) string {
	if near := Nearest(names, word); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}
