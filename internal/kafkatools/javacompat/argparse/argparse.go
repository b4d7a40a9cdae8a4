package argparse

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// Some of Kafka's tools (storage, features, metadata-quorum, transactions, producer-perf-test, ...) read their command
// line with argparse4j, a cousin of Python's argparse. What users see of it:
//
//   - flags may be shortened as long as only one begins so: --num-rec 10
//   - --flag value, --flag=value, -fvalue, -fg; a word that begins with a hyphen is never a value, unless a negative number
//   - commands with options of their own, and groups of options that exclude each other
//   - an error is the usage, then "PROG: error: ..." wrapped at 75 columns and justified
//
// A tool states its arguments as a Parser and reads what was given from Values:
//
//	p := &Parser{Prog: "kafka-storage", Commands: []*Parser{{Name: "info", Arguments: []*Argument{
//		{Flags: []string{"--config", "-c"}, Required: true, Help: "The node's server.properties."}}}}}
//	values, err := p.Parse(args)
//	if err != nil {
//		return PrintError(env, err, 0) // 0: what the tool exits with after -h
//	}

// argAction says what happens when an argument is given.
type argAction uint8

const (
	store     argAction = iota // keeps its value, the last one if repeated
	StoreTrue                  // takes no value
	Append                     // keeps all the values of all its occurrences
	showHelp
	ShowVersion
)

// Argument is one option, or one positional argument if its only flag has no hyphen.
type Argument struct {
	Flags   []string
	Metavar string // how help shows the value; by default the long flag in capitals
	Help    string
	Action  argAction
	// Many is how many values one occurrence takes: "" one, "?" one or none, "*" any, "+" one or more.
	Many     string
	Type     string   // the value's type: Integer, Long, Double, Float, or "" for any text
	Choices  []string // what the value must be one of
	Required bool
	Default  string // the value when the option is absent; help shows it if the parser's ShowDefaults is set
	Group    *Group // nil: none
}

// Group is a group of options. One with a title has a section of its own in help.
type Group struct {
	Title, Description string
	Exclusive          bool // at most one of its options may be given
	Required           bool // one of them must be given
}

// Parser is a tool's command line, or that of one of its commands.
type Parser struct {
	Prog         string
	Description  string
	Version      string
	ShowDefaults bool
	NoHelp       bool        // there is no -h; commands have their own
	Arguments    []*Argument // without -h
	Commands     []*Parser

	// These fields are for a subcommand.
	Name string // the word that selects it
	Help string // its description in the parent's help

	CommandsMetavar string // how the usage shows the commands; by default as {a,b}

	parent *Parser
}

var helpArgument = &Argument{Flags: []string{"-h", "--help"}, Help: "Show this help.", Action: showHelp}

// Values is a parsed command line. Arguments are known by their long flag without hyphens.
type Values struct {
	Command string // the command's name, "" without one
	values  map[string][]string
	given   map[*Argument]bool
}

// Has reports whether the argument was given.
func (v *Values) Has(name string) bool {
	for a := range v.given {
		if a.key() == name {
			return true
		}
	}
	return false
}

// Text returns the argument's value or default, and "" without.
func (v *Values) Text(name string) string {
	if all := v.values[name]; len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

// All returns every value that was given.
func (v *Values) All(name string) []string { return v.values[name] }

// Number returns the value of an argument of type Integer or Long; ok is false if it is absent.
func (v *Values) Number(name string) (n int64, ok bool) {
	n, err := strconv.ParseInt(v.Text(name), 10, 64)
	return n, err == nil
}

// An Error is an invalid command line, or a request for help.
type Error struct {
	parser  *Parser // whose usage to show
	Message string
	// alike are suggestions for a mistyped word.
	alike []string
	// Shown is the help or version text, if that was requested.
	Shown string
}

func (e *Error) Error() string { return e.Message }

// Fail returns an error of this parser, for the checks that a tool does itself.
func (p *Parser) Fail(format string, a ...any) error {
	return &Error{parser: p, Message: fmt.Sprintf(format, a...)}
}

func (p *Parser) failAt(a *Argument, format string, args ...any) error {
	return p.Fail("argument %s: %s", a.title(), fmt.Sprintf(format, args...))
}

// PrintError prints an error of parse and returns the exit code, which for help is the tool's own.
func PrintError(env command.Env, err error, helpCode int) int {
	e, ok := err.(*Error)
	switch {
	case !ok:
		fmt.Fprintln(env.Stderr, err)
	case e.Shown != "":
		fmt.Fprint(env.Stdout, e.Shown)
		return helpCode
	default:
		fmt.Fprint(env.Stderr, e.parser.usage(), wrapError(e.parser.root().Prog+": error: "+e.Message+"\n"))
		if len(e.alike) > 0 {
			fmt.Fprint(env.Stderr, "\nDid you mean:\n\t", strings.Join(e.alike, "\n\t"), "\n")
		}
	}
	return 1
}

func (p *Parser) root() *Parser {
	for p.parent != nil {
		p = p.parent
	}
	return p
}

func (a *Argument) positional() bool { return a.Flags[0][0] != '-' }

// key is the name of the argument without hyphens: that of its first long flag, else of its first.
func (a *Argument) key() string {
	for _, f := range a.Flags {
		if strings.HasPrefix(f, "--") {
			return f[2:]
		}
	}
	return strings.TrimLeft(a.Flags[0], "-")
}

// title is the argument's name in errors.
func (a *Argument) title() string { return strings.Join(a.Flags, "/") }

func (a *Argument) takesValue() bool { return a.Action == store || a.Action == Append }

func (p *Parser) all() []*Argument {
	if p.NoHelp {
		return p.Arguments
	}
	return append([]*Argument{helpArgument}, p.Arguments...)
}

// Parse reads a command line. Its errors are *Error.
func (p *Parser) Parse(args []string) (*Values, error) {
	v := &Values{values: make(map[string][]string), given: make(map[*Argument]bool)}
	state := &argState{words: args, values: v}
	if err := p.parseInto(state); err != nil {
		return nil, err
	}
	if state.missing != nil {
		return nil, state.missing
	}
	return v, nil
}

func (p *Parser) parseInto(s *argState) error {
	defaults := make(map[*Argument]bool, len(p.Arguments)) // arguments that still hold their default
	for _, a := range p.Arguments {
		defaults[a] = true
		if a.Default != "" {
			s.values.values[a.key()] = []string{a.Default}
		}
	}
	used := make(map[*Group]*Argument)
	for len(s.words) > 0 {
		word := s.words[0]
		switch {
		case word == "--" && !s.separator:
			s.separator = true
			s.words = s.words[1:]
		case s.isFlag(word):
			if err := p.takeFlag(s, used, defaults); err != nil {
				return err
			}
		case len(s.positions) < p.maxPositions():
			s.positions = append(s.positions, word)
			s.words = s.words[1:]
		case len(p.Commands) > 0 && !s.separator:
			if err := p.finish(s, used); err != nil {
				return err
			}
			return p.takeCommand(s)
		default:
			return p.Fail("unrecognized arguments: '%s'", strings.Join(s.words, " "))
		}
	}
	if len(p.Commands) > 0 {
		return p.Fail("too few arguments")
	}
	return p.finish(s, used)
}

// finish ends this parser's own part of the command line.
func (p *Parser) finish(s *argState, used map[*Group]*Argument) error {
	if err := p.takePositions(s); err != nil {
		return err
	}
	if s.missing == nil {
		s.missing = p.checkRequired(s, used)
	}
	return nil
}

// argState is the state of the parser.
type argState struct {
	words     []string
	values    *Values
	positions []string // values of positional arguments so far
	separator bool     // -- has been read
	// missing is the first error about a required argument. It is reported last, because all other errors take precedence.
	missing error
}

// isFlag reports whether a word is an option. A negative number is not.
func (s *argState) isFlag(word string) bool {
	if s.separator || word == "" || word[0] != '-' {
		return false
	}
	_, err := strconv.ParseUint(word[1:], 10, 64)
	return err != nil
}

// takeCommand passes the remaining words to the subcommand that the next word names or abbreviates.
func (p *Parser) takeCommand(s *argState) error {
	word := s.words[0]
	var found []*Parser
	for _, c := range p.Commands {
		if c.Name == word {
			found = []*Parser{c}
			break
		}
		if strings.HasPrefix(c.Name, word) {
			found = append(found, c)
		}
	}
	switch len(found) {
	case 0:
		names := make([]string, len(p.Commands))
		for i, c := range p.Commands {
			names[i] = c.Name
		}
		return &Error{parser: p, Message: fmt.Sprintf("invalid choice: '%s' (choose from '%s')", word, strings.Join(names, "', '")),
			alike: similar(word, names, names)}
	case 1:
	default:
		names := make([]string, len(found))
		for i, c := range found {
			names[i] = c.Name
		}
		slices.Sort(names)
		return p.Fail("ambiguous command: %s could match %s", word, strings.Join(names, ", "))
	}
	c := found[0]
	c.parent = p
	s.words, s.positions = s.words[1:], nil
	s.values.Command = c.Name
	return c.parseInto(s)
}

// takeFlag reads one option and its values.
func (p *Parser) takeFlag(s *argState, used map[*Group]*Argument, defaults map[*Argument]bool) error {
	word := s.words[0]
	flag, embedded, hasEmbedded := strings.Cut(word, "=")
	a, err := p.resolve(flag)
	if err != nil {
		return err
	}
	if a == nil && !strings.HasPrefix(word, "--") {
		// Several short options after one hyphen. The last may be followed by its value.
		for i, letter := range word[1:] {
			one := p.lookup("-" + string(letter))
			if one == nil {
				return p.unrecognized(word)
			}
			rest := word[1+i+len(string(letter)):]
			if one.takesValue() {
				a, embedded, hasEmbedded = one, rest, rest != ""
				break
			}
			if err := p.exclude(one, used); err != nil {
				return err
			}
			if err := p.run(one, s, nil, defaults); err != nil {
				return err
			}
		}
		if a == nil {
			s.words = s.words[1:]
			return nil
		}
	}
	if a == nil {
		return p.unrecognized(word)
	}
	s.words = s.words[1:]
	if err := p.exclude(a, used); err != nil {
		return err
	}
	if !a.takesValue() {
		if hasEmbedded {
			return p.failAt(a, "ignore implicit argument '%s'", embedded)
		}
		return p.run(a, s, nil, defaults)
	}
	var values []string
	least, most := a.bounds()
	if hasEmbedded {
		values = []string{embedded}
	} else {
		for len(values) < most && len(s.words) > 0 && s.words[0] != "--" && !s.isFlag(s.words[0]) {
			values, s.words = append(values, s.words[0]), s.words[1:]
		}
	}
	if len(values) < least {
		if a.Many == "" {
			return p.failAt(a, "expected one argument")
		}
		return p.failAt(a, "expected at least %d argument(s)", least)
	}
	return p.run(a, s, values, defaults)
}

func (a *Argument) bounds() (least, most int) {
	switch a.Many {
	case "?":
		return 0, 1
	case "*":
		return 0, math.MaxInt
	case "+":
		return 1, math.MaxInt
	}
	return 1, 1
}

func (p *Parser) lookup(flag string) *Argument {
	for _, a := range p.all() {
		if slices.Contains(a.Flags, flag) {
			return a
		}
	}
	return nil
}

// resolve finds the argument of a flag that may be shortened; nil if there is none.
func (p *Parser) resolve(flag string) (*Argument, error) {
	if a := p.lookup(flag); a != nil {
		return a, nil
	}
	var found []string
	for _, a := range p.all() {
		for _, f := range a.Flags {
			if strings.HasPrefix(f, flag) {
				found = append(found, f)
			}
		}
	}
	switch len(found) {
	case 0:
		return nil, nil
	case 1:
		return p.lookup(found[0]), nil
	}
	slices.Sort(found)
	return nil, p.Fail("ambiguous option: %s could match %s", flag, strings.Join(found, ", "))
}

func (p *Parser) unrecognized(word string) error {
	var flags, bodies []string
	for _, a := range p.all() {
		for _, f := range a.Flags {
			if body := strings.TrimLeft(f, "-"); len(body) > 1 && !a.positional() {
				flags, bodies = append(flags, f), append(bodies, body)
			}
		}
	}
	e := &Error{parser: p, Message: fmt.Sprintf("unrecognized arguments: '%s'", word)}
	if body := strings.TrimLeft(word, "-"); len(body) > 1 {
		e.alike = similar(body, bodies, flags)
	}
	return e
}

// exclude refuses a second option of an exclusive group.
func (p *Parser) exclude(a *Argument, used map[*Group]*Argument) error {
	if a.Group == nil || !a.Group.Exclusive {
		return nil
	}
	if other := used[a.Group]; other != nil && other != a {
		return p.failAt(a, "not allowed with argument %s", other.title())
	}
	used[a.Group] = a
	return nil
}

// run performs the argument's action.
func (p *Parser) run(a *Argument, s *argState, values []string, defaults map[*Argument]bool) error {
	for _, value := range values {
		if err := p.check(a, value); err != nil {
			return err
		}
	}
	key := a.key()
	switch a.Action {
	case showHelp:
		return &Error{parser: p, Shown: p.FullHelp()}
	case ShowVersion:
		return &Error{parser: p, Shown: p.root().Version + "\n"}
	case StoreTrue:
		values = []string{"true"}
	case Append:
		if !defaults[a] {
			values = append(s.values.values[key], values...)
		}
	}
	delete(defaults, a)
	s.values.values[key], s.values.given[a] = values, true
	return nil
}

// check validates a value's type and choices.
func (p *Parser) check(a *Argument, value string) error {
	var err error
	switch a.Type {
	case "Integer":
		_, err = javacompat.ParseInt(value, 32)
	case "Long":
		_, err = javacompat.ParseInt(value, 64)
	case "Double", "Float":
		if _, e := strconv.ParseFloat(value, 64); e != nil {
			err = javacompat.Throw(javacompat.NumberFormat, fmt.Sprintf("For input string: \"%s\"", value))
		}
	}
	if err != nil {
		return p.failAt(a, "could not convert '%s' to %s (%s)", value, a.Type, javacompat.AsException(err).Text())
	}
	if a.Choices != nil && !slices.Contains(a.Choices, value) {
		return p.failAt(a, "invalid choice: '%s' (choose from %s)", value, "{"+strings.Join(a.Choices, ",")+"}")
	}
	return nil
}

func (p *Parser) positionals() []*Argument {
	var found []*Argument
	for _, a := range p.Arguments {
		if a.positional() {
			found = append(found, a)
		}
	}
	return found
}

func (p *Parser) maxPositions() int {
	total := 0
	for _, a := range p.positionals() {
		if _, most := a.bounds(); most == math.MaxInt {
			return most
		}
		total++
	}
	return total
}

// takePositions assigns the words that belong to no flag. Each positional argument takes as many as the later ones do not need.
func (p *Parser) takePositions(s *argState) error {
	args, words := p.positionals(), s.positions
	need := 0
	for _, a := range args {
		least, _ := a.bounds()
		need += least
	}
	if need > len(words) {
		return p.Fail("too few arguments")
	}
	for _, a := range args {
		least, most := a.bounds()
		need -= least
		n := min(most, len(words)-need)
		if n == 0 {
			continue
		}
		if err := p.run(a, s, words[:n], map[*Argument]bool{a: true}); err != nil {
			return err
		}
		words = words[n:]
	}
	return nil
}

// checkRequired names the last argument that is missing, as argparse4j does, or a group of which none was given.
func (p *Parser) checkRequired(s *argState, used map[*Group]*Argument) error {
	var missing error
	var groups []*Group
	for _, a := range p.Arguments {
		if a.Required && !a.positional() && !s.values.given[a] {
			missing = p.Fail("argument %s is required", a.title())
		}
		if a.Group != nil && !slices.Contains(groups, a.Group) {
			groups = append(groups, a.Group)
		}
	}
	if missing != nil {
		return missing
	}
	for _, g := range groups {
		if !g.Exclusive || !g.Required || used[g] != nil {
			continue
		}
		var titles []string
		for _, a := range p.Arguments {
			if a.Group == g {
				titles = append(titles, a.title())
			}
		}
		missing = p.Fail("one of the arguments %s is required", strings.Join(titles, " "))
	}
	return missing
}
