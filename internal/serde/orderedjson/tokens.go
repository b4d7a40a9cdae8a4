package orderedjson

import (
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// A tokenizer is the part of a json.Decoder that the parser uses.
type tokenizer interface {
	Token() (json.Token, error)
	More() bool
	InputOffset() int64
}

// validTokens is a tokenizer for a text that json.Valid accepts. It is several times as fast as a json.Decoder.
type validTokens struct {
	text string
	pos  int
}

func (t *validTokens) InputOffset() int64 { return int64(t.pos) }

// next skips white space, commas and colons, and returns the first byte of the next token.
func (t *validTokens) next() byte {
	for t.text[t.pos] <= ' ' || t.text[t.pos] == ',' || t.text[t.pos] == ':' {
		t.pos++
	}
	return t.text[t.pos]
}

func (t *validTokens) More() bool {
	first := t.next()
	return first != ']' && first != '}'
}

func (t *validTokens) Token() (json.Token, error) {
	switch first := t.next(); first {
	case '[', ']', '{', '}':
		t.pos++
		return json.Delim(first), nil
	case '"':
		return t.string()
	}
	literal := t.text[t.pos:]
	if end := strings.IndexAny(literal, ",]} \t\r\n"); end >= 0 {
		literal = literal[:end]
	}
	t.pos += len(literal)
	switch literal {
	case "null":
		return nil, nil
	case "true", "false":
		return literal == "true", nil
	}
	return json.Number(literal), nil
}

func (t *validTokens) string() (string, error) {
	start := t.pos
	for t.pos++; t.text[t.pos] != '"'; t.pos++ {
		if t.text[t.pos] == '\\' {
			t.pos++
		}
	}
	t.pos++
	if content := t.text[start+1 : t.pos-1]; !strings.Contains(content, `\`) && utf8.ValidString(content) {
		return content, nil
	}
	var unescaped string
	err := json.Unmarshal([]byte(t.text[start:t.pos]), &unescaped)
	return unescaped, err
}
