package command

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/config"
)

// What quire's own commands exit with; Kafka's tools have their own codes.
const (
	ExitOK      = 0
	ExitFailure = 1 // the answer is no, or there is none
	ExitUsage   = 2 // the command line makes no sense
)

// A Parser is the command line of one of quire's own commands. Its help begins with an example.
type Parser struct {
	Env   Env
	name  string // such as "quire verify"
	about string // the help, down to the flags
	Flags *pflag.FlagSet
}

func NewParser(env Env, name, about string) *Parser {
	flags := pflag.NewFlagSet(name, pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return &Parser{env, name, about, flags}
}

// Parse reads the flags and, if it went well, returns the other words. Otherwise the command ends with the code.
func (c *Parser) Parse(args []string) (words []string, ok bool, code int) {
	err := c.Flags.Parse(args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		c.usage(c.Env.Stdout)
		return nil, false, ExitOK
	case err != nil:
		return nil, false, c.UsageError("%v", SuggestFlag(c.Flags, err))
	}
	return c.Flags.Args(), true, ExitOK
}

// ParseWords is Parse for a command that takes from least to most words, none of them empty; most is -1 for any number.
// what names a word, such as "a topic".
func (c *Parser) ParseWords(args []string, least, most int, what string) (words []string, ok bool, code int) {
	switch words, ok, code = c.Parse(args); {
	case !ok:
	case most >= 0 && len(words) > most:
		return nil, false, c.UsageError("unexpected argument %q", words[most])
	case len(words) < least || slices.Contains(words, ""):
		return nil, false, c.UsageError("expected %s", what)
	}
	return words, ok, code
}

// JSONFlag defines --json.
func (c *Parser) JSONFlag() *bool { return c.Flags.Bool("json", false, "print JSON") }

// YesFlag defines --yes, for Confirm.
func (c *Parser) YesFlag() *bool { return c.Flags.BoolP("yes", "y", false, "do not ask") }

// foreignFlags maps flags of Kafka's tools and of rpk to the flag that does their work here, with its value if that is fixed.
var foreignFlags = map[string]string{
	"brokers": "bootstrap-server", "broker-list": "bootstrap-server", "from-beginning": "from start", "offset": "from",
	"max-messages": "count", "num": "count", "replicas": "replication-factor", "no-confirm": "yes",
}

// SuggestFlag adds to a complaint about an unknown flag the one that may have been meant.
func SuggestFlag(flags *pflag.FlagSet, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	meant := foreignFlags[unknown.GetSpecifiedName()]
	if name, _, _ := strings.Cut(meant, " "); flags.Lookup(name) != nil {
		return fmt.Errorf("%w; did you mean --%s?", err, meant)
	}
	var names []string
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := Nearest(names, unknown.GetSpecifiedName()); near != "" {
		return fmt.Errorf("%w; did you mean --%s?", err, near)
	}
	return err
}

// Nearest is the name most like a word, or "" when none is like enough that the guess would help.
func Nearest(names []string, word string) string {
	table := make([]config.Option, len(names))
	for i, name := range names {
		table[i].Key = name
	}
	return config.Nearest(table, word)
}

func (c *Parser) usage(w io.Writer) {
	fmt.Fprint(w, strings.TrimLeft(c.about, "\n"))
	if flags := c.Flags.FlagUsages(); flags != "" {
		fmt.Fprint(w, "\nFlags:\n", flags)
	}
}

// usageLines matches the synopsis in a command's help.
var usageLines = regexp.MustCompile(`(?m)^Usage: .*\n(?: +\S.*\n)*`)

// UsageError complains about the command line, shows the help, and returns the exit code.
// A terminal gets only the synopsis, because the whole help would push the complaint off the screen.
func (c *Parser) UsageError(format string, a ...any) int {
	fmt.Fprintf(c.Env.Stderr, "%s: %s\n\n", c.name, PrintableExcept(fmt.Sprintf(format, a...), "\n"))
	if c.Env.Terminal {
		fmt.Fprintf(c.Env.Stderr, "%sSee %s --help.\n", usageLines.FindString(c.about), c.name)
	} else {
		c.usage(c.Env.Stderr)
	}
	return ExitUsage
}

// Fail tells why there is no answer, and returns the exit code.
func (c *Parser) Fail(err error) int {
	fmt.Fprintf(c.Env.Stderr, "%s: %s\n", c.name, PrintableExcept(err.Error(), "\n\t"))
	return ExitFailure
}

// Exit reports the error that a command ended with, if any, and returns the exit code.
func (c *Parser) Exit(err error) int {
	if err == nil {
		return ExitOK
	}
	if exit, ok := errors.AsType[*ExitError](err); ok {
		return exit.Code
	}
	return c.Fail(err)
}
