package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"
	"github.com/dlclark/regexp2/v2/syntax"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/serde/schema"
)

// A pattern is a regular expression in Java's syntax, which Confluent's registry and its Java serializer use.
// Go's own package would refuse the lookaheads and back references that schemas have.
type pattern struct {
	compiled *regexp2.Regexp
	// ignoresCase stands for the flag i, which is not compiled: with it, regexp2 needs milliseconds for each wide character class.
	// A name is tried in upper and in lower case instead.
	ignoresCase bool
}

// A match can backtrack for ever, and its steps cannot be counted. So this is the one place where time bounds a comparison.
// A sound pattern needs microseconds for the name of a property.
const (
	matchTimeMax  = 500 * time.Millisecond
	matchTimeFree = time.Millisecond
)

// patternToken matches a quotation, an escape, a character class, a repetition or a stray brace.
var patternToken = lazy.Regexp(`(?s)\\Q.*?(?:\\E|$)|\\[pPxN]\{[^}]*\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\{\d+(?:,\d*)?\}|\{`)

// javaClass matches an escape, and with it the character classes that only Java has.
var javaClass = lazy.Regexp(`(?s)\\[pP]\{[^}]*\}|\\.`)

// inlineFlags matches the start of a group that sets flags.
var inlineFlags = lazy.Regexp(`\(\?[-a-zA-Z]+[:)]`)

// withoutCaseFlag replaces the flag i by one that hardly matters for a name.
var withoutCaseFlag = strings.NewReplacer("i", "s", "I", "s")

var posixClasses = map[string]string{
	"Lower": "Ll", "Upper": "Lu", "Alpha": "L", "Alphabetic": "L", "Digit": "Nd", "Punct": "P", "Space": "Z", "Blank": "Zs",
	"Cntrl": "Cc", "XDigit": "ASCII_Hex_Digit",
}

// asciiClasses are the classes of Java for which Unicode has no similar property.
var asciiClasses = map[string]string{`\p{Alnum}`: `a-zA-Z0-9`, `\p{ASCII}`: `\x00-\x7F`, `\p{Graph}`: `!-~`, `\p{Print}`: `\x20-~`}

// compilePattern compiles a pattern for the names of properties in a comparison. Records are checked by package patterns.
func compilePattern(source string) (*pattern, error) {
	if len(source) > PatternBytesMax {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", PatternBytesMax)
	}
	exactCase := inlineFlags().ReplaceAllStringFunc(source, withoutCaseFlag.Replace)
	for _, token := range patternToken().FindAllString(exactCase, -1) {
		if token == "{" {
			return nil, errors.New(`the pattern has a { that begins no repetition; write \{ for the character`)
		}
	}
	compiled, err := regexp2.Compile(patternToken().ReplaceAllStringFunc(exactCase, translateToken))
	if reason, ok := errors.AsType[*syntax.Error](err); ok {
		reason.Expr = shortened(source)
	}
	if err != nil {
		return nil, err
	}
	compiled.MatchTimeout = matchTimeMax
	return &pattern{compiled: compiled, ignoresCase: exactCase != source}, nil
}

func translateToken(token string) string {
	if ranges := asciiClasses[token]; ranges != "" {
		return "[" + ranges + "]"
	}
	return javaClass().ReplaceAllStringFunc(token, func(escape string) string {
		return cmp.Or(asciiClasses[escape], translateEscape(escape))
	})
}

// translateEscape turns an escape of Java into one that regexp2 knows. For the rarer classes, the result is only similar.
func translateEscape(escape string) string {
	switch escape {
	case `\h`:
		return `\p{Zs}`
	case `\H`, `\V`:
		return `\S`
	}
	if escape[1] == '_' || escape[1] >= utf8.RuneSelf {
		return escape[1:]
	}
	name, isClass := strings.CutPrefix(strings.TrimSuffix(escape[2:], "}"), "{")
	if !isClass {
		return escape
	}
	name = strings.TrimPrefix(name[strings.IndexByte(name, '=')+1:], "Is")
	switch {
	case posixClasses[name] != "":
		name = posixClasses[name]
	case strings.HasPrefix(name, "java"), strings.HasPrefix(name, "In"), name == "Alnum", name == "ASCII", name == "Graph", name == "Print":
		name = "L"
	}
	return escape[:2] + "{" + name + "}"
}

// matches reports whether the pattern occurs in a name.
func (p *pattern) matches(name string, b *schema.Budget) (bool, error) {
	spellings := []string{name}
	if p.ignoresCase {
		spellings = append(spellings, strings.ToLower(name), strings.ToUpper(name))
	}
	for _, spelling := range spellings {
		start := time.Now()
		found, err := p.compiled.MatchString(spelling)
		if err != nil {
			return false, schema.ErrTooCostly
		}
		steps := 1 + len(name)
		if took := time.Since(start); took > matchTimeFree {
			steps += int(took.Microseconds())
		}
		if err := b.Spend(steps); err != nil || found {
			return found, err
		}
	}
	return false, nil
}
