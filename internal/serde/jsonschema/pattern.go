package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"
	"github.com/dlclark/regexp2/v2/syntax"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A pattern is a regular expression in Java's syntax, which Confluent's registry and its Java serializer use.
// Go's own package would refuse the lookaheads and back references that schemas have.
type pattern struct{ compiled *regexp2.Regexp }

// A match can backtrack for ever, and its steps cannot be counted. So this is the one place where time bounds a comparison.
// A sound pattern needs microseconds for the name of a property.
const (
	matchTimeMax  = 500 * time.Millisecond
	matchTimeFree = time.Millisecond
)

// patternToken matches a quotation, an escape, a character class, a repetition or a stray brace.
var patternToken = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pPxN]\{[^}]*\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\{\d+(?:,\d*)?\}|\{`)

// javaClass matches an escape, and with it the character classes that only Java has.
var javaClass = regexp.MustCompile(`(?s)\\[pP]\{[^}]*\}|\\.`)

var posixClasses = map[string]string{
	"Lower": "Ll", "Upper": "Lu", "Alpha": "L", "Alphabetic": "L", "Digit": "Nd", "Punct": "P", "Space": "Z", "Blank": "Zs",
	"Cntrl": "Cc", "XDigit": "ASCII_Hex_Digit",
}

func compilePattern(source string) (*pattern, error) {
	if len(source) > PatternBytesMax {
		return nil, fmt.Errorf("the pattern is longer than %d bytes", PatternBytesMax)
	}
	for _, token := range patternToken.FindAllString(source, -1) {
		if token == "{" {
			return nil, errors.New(`the pattern has a { that begins no repetition; write \{ for the character`)
		}
	}
	compiled, err := regexp2.Compile(javaClass.ReplaceAllStringFunc(source, translateEscape))
	if reason, ok := errors.AsType[*syntax.Error](err); ok {
		reason.Expr = shortened(source)
	}
	if err != nil {
		return nil, err
	}
	compiled.MatchTimeout = matchTimeMax
	return &pattern{compiled}, nil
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
	start := time.Now()
	found, err := p.compiled.MatchString(name)
	if err != nil {
		return false, schema.ErrTooCostly
	}
	steps := 1 + len(name)
	if took := time.Since(start); took > matchTimeFree {
		steps += int(took.Microseconds())
	}
	return found, b.Spend(steps)
}
