package orderedjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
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
	// The patterns are slow, so a valid text skips them.
	if options.Comments && strings.Contains(text, "/") && !json.Valid([]byte(text)) {
		text = stringOrComment().ReplaceAllStringFunc(text, blankComment)
	}
	if options.NonFinite && (strings.Contains(text, "NaN") || strings.Contains(text, "Infinity")) && !json.Valid([]byte(text)) {
		text = stringOrNonFinite().ReplaceAllStringFunc(text, quoteNonFinite)
	}
	return parseStandard(text, options)
}

// parseStandard parses a text without comments, NaN and infinities.
func parseStandard(text string, options Options) (*Value, error) {
	tokens := jsontext.NewDecoder(bytes.NewBufferString(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	v, err := parser{tokens, options}.value(1)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("%s: the JSON ends too early", place(text))
	}
	if errors.As(err, new(*jsontext.SyntacticError)) { // Decode tells the place and the cause more exactly than ReadToken
		exact := json.NewDecoder(strings.NewReader(text)).Decode(new(json.RawMessage))
		if syntax, ok := errors.AsType[*json.SyntaxError](exact); ok {
			return nil, fmt.Errorf("%s: %w", place(text[:max(syntax.Offset-1, 0)]), syntax)
		}
	}
	rest := strings.TrimLeft(text[tokens.InputOffset():], " \t\r\n")
	if err == nil && rest != "" && !options.TrailingText {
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
	tokens  *jsontext.Decoder
	options Options
}

func (p parser) value(depth int) (*Value, error) {
	token, err := p.tokens.ReadToken()
	if err != nil {
		return nil, err
	}
	switch token.Kind() {
	case '"':
		return NewString(token.String()), nil
	case 't', 'f':
		return &Value{kind: Bool, text: token.String()}, nil
	case '0':
		return parseNumber(token.String(), p.options.Decimals)
	case '[', '{':
		if depth > DepthMax { // keeps I3
			return nil, fmt.Errorf("the JSON is nested more than %d levels deep", DepthMax)
		}
		if token.Kind() == '[' {
			return p.array(depth)
		}
		return p.object(depth)
	}
	return &Value{kind: Null, text: "null"}, nil
}

func (p parser) array(depth int) (*Value, error) {
	array := NewArray()
	for p.tokens.PeekKind() != ']' {
		item, err := p.value(depth + 1)
		if err != nil {
			return nil, err
		}
		array.items = append(array.items, item)
	}
	_, err := p.tokens.ReadToken()
	return array, err
}

func (p parser) object(depth int) (*Value, error) {
	object := NewObject()
	for p.tokens.PeekKind() != '}' {
		token, err := p.tokens.ReadToken() // the decoder allows only a string here
		if err != nil {
			return nil, err
		}
		name := token.String() // the next read voids the token
		member, err := p.value(depth + 1)
		if err != nil {
			return nil, err
		}
		object.Set(name, member)
	}
	_, err := p.tokens.ReadToken()
	return object, err
}
