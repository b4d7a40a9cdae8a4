package orderedjson

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
)

// The limits of Parse. They are those of Confluent's registry.
const (
	DepthMax        = 1000 // arrays and objects inside each other
	NumberDigitsMax = 1000
)

// Options select among the ways in which the registry's schema languages read JSON.
type Options struct {
	// Comments allows Java's two kinds of comments.
	Comments bool
	// TrailingText ignores whatever follows the first value.
	TrailingText bool
	// Decimals keeps all digits of a number with a fraction or an exponent. Otherwise it is rounded to a float64.
	Decimals bool
	// NonFinite allows NaN, Infinity and -Infinity, which become strings.
	NonFinite bool
}

// Parse parses one value. Its error names a line and a column.
func Parse(text string, options Options) (*Value, error) {
	if json.Valid([]byte(text)) {
		return parser{&validTokens{text: text}, options}.parse(text)
	}
	if options.Comments && strings.Contains(text, "/") {
		text = stringOrComment().ReplaceAllStringFunc(text, blankComment)
	}
	if options.NonFinite && (strings.Contains(text, "NaN") || strings.Contains(text, "Infinity")) {
		text = stringOrNonFinite().ReplaceAllStringFunc(text, quoteNonFinite)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	return parser{decoder, options}.parse(text)
}

func (p parser) parse(text string) (*Value, error) {
	v, err := p.value(1)
	if errors.As(err, new(*json.SyntaxError)) { // Decode tells the place and the cause more exactly than Token
		err = cmp.Or(json.NewDecoder(strings.NewReader(text)).Decode(new(json.RawMessage)), err)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return nil, fmt.Errorf("%s: %w", place(text[:max(syntax.Offset-1, 0)]), err)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("%s: the JSON ends too early", place(text))
	}
	rest := strings.TrimLeft(text[p.tokens.InputOffset():], " \t\r\n")
	if err == nil && rest != "" && !p.options.TrailingText {
		err = errors.New("more text follows the JSON value")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", place(text[:len(text)-len(rest)]), err)
	}
	return v, nil
}

// stringOrComment matches strings too, so that their content is left alone. A comment without an end reaches to the end of the text.
var stringOrComment = lazy.Regexp(`(?s)"(?:[^"\\]|\\.)*"?|//[^\r\n]*|/\*.*?(?:\*/|$)`)

// blankComment turns a comment into spaces and keeps its line ends, so that an error names the right place.
func blankComment(token string) string {
	isUnclosed := strings.HasPrefix(token, "/*") && !strings.HasSuffix(token[2:], "*/")
	if token[0] == '"' || isUnclosed {
		return token
	}
	return strings.Map(func(r rune) rune {
		if r == '\n' {
			return r
		}
		return ' '
	}, token)
}

// stringOrNonFinite takes a colon along, so that a member's name stays invalid without its quotes.
var stringOrNonFinite = lazy.Regexp(`(?s)"(?:[^"\\]|\\.)*"?|(?:NaN|-?Infinity)(?:\s*:)?`)

func quoteNonFinite(token string) string {
	if token[0] == '"' {
		return token
	}
	return `"` + token + `"`
}

// place names the position at which a prefix of the text ends.
func place(prefix string) string {
	lastLine := prefix[strings.LastIndexByte(prefix, '\n')+1:]
	return fmt.Sprintf("line %d, column %d", strings.Count(prefix, "\n")+1, utf8.RuneCountInString(lastLine)+1)
}

type parser struct {
	tokens  tokenizer
	options Options
}

func (p parser) value(depth int) (*Value, error) {
	token, err := p.tokens.Token()
	if err != nil {
		return nil, err
	}
	switch token := token.(type) {
	case string:
		return NewString(token), nil
	case bool:
		return &Value{kind: Bool, text: strconv.FormatBool(token)}, nil
	case json.Number:
		return parseNumber(string(token), p.options.Decimals)
	case json.Delim:
		if depth > DepthMax { // keeps I3
			return nil, fmt.Errorf("the JSON is nested more than %d levels deep", DepthMax)
		}
		if token == '[' {
			return p.array(depth)
		}
		return p.object(depth)
	}
	return &Value{kind: Null, text: "null"}, nil
}

func (p parser) array(depth int) (*Value, error) {
	array := NewArray()
	for p.tokens.More() {
		item, err := p.value(depth + 1)
		if err != nil {
			return nil, err
		}
		array.items = append(array.items, item)
	}
	_, err := p.tokens.Token()
	return array, err
}

func (p parser) object(depth int) (*Value, error) {
	object := NewObject()
	for p.tokens.More() {
		name, err := p.value(depth + 1) // the tokenizer allows only a string here
		if err != nil {
			return nil, err
		}
		member, err := p.value(depth + 1)
		if err != nil {
			return nil, err
		}
		object.Set(name.text, member)
	}
	_, err := p.tokens.Token()
	return object, err
}
