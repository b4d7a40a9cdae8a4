package javacompat

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Some tools read a JSON file, and report its errors with the messages of Jackson, Kafka's JSON library.

// A JSONValue is a value in a JSON text. Its errors say where it is.
type JSONValue struct {
	raw  string // "" for an empty text
	text string
	at   int    // of raw in text
	path string // such as partitions[0].topic
}

const jacksonOffsetUnknown = "[Source: REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line: %d, column: %d]"

// ParseJSON reads the first value of a text. An empty text gives a value of no type. If the text is not JSON, the exception has the
// given class, and the given message or else Jackson's.
func ParseJSON(text, class, message string) (JSONValue, error) {
	var raw json.RawMessage
	decoder := json.NewDecoder(strings.NewReader(text))
	err := decoder.Decode(&raw)
	if err == nil || errors.Is(err, io.EOF) {
		return JSONValue{raw: string(raw), text: text, at: int(decoder.InputOffset()) - len(raw)}, nil
	}
	source := position(text, len(text)) + "; the text ends too early"
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		at := max(int(syntax.Offset)-1, 0)
		source = position(text, at) + "; " + syntax.Error()
		if before := strings.TrimSpace(text[:at]); strings.HasSuffix(before, ",") && strings.ContainsRune("]}", rune(text[at])) {
			source = position(text, strings.LastIndexByte(text[:at], ',')) + "; no comma may follow the last item"
		}
	}
	return JSONValue{}, Throw(class, cmp.Or(message, jacksonComplaint(text, err))).At(source)
}

func position(text string, at int) string {
	before := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text[:at])
	return fmt.Sprintf("line: %d, column: %d", strings.Count(before, "\n")+1, utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])+1)
}

// FindJSONString returns the Source of a string's first occurrence in a JSON text.
func FindJSONString(text, value string) string {
	quoted := `"` + value + `"`
	if at := strings.Index(text, quoted); at >= 0 {
		return quoted + "; " + position(text, at)
	}
	return quoted
}

// jacksonComplaint says what is wrong with a text as Jackson does, as far as Go's decoder tells. The decoder says only in its
// message what it expected. That message chooses the wording here, and nothing else.
func jacksonComplaint(text string, err error) string {
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok { // it ends too early
		return jacksonEnd(text)
	}
	at := max(int(syntax.Offset)-1, 0)
	r, _ := utf8.DecodeRuneInString(text[min(at, len(text)):])
	odd := func(wanted string) string {
		return fmt.Sprintf("Unexpected character ('%c' (code %d)): %s", r, r, wanted)
	}
	is := func(part string) bool { return strings.Contains(syntax.Error(), part) }
	switch {
	case is("unexpected end"):
		return jacksonEnd(text)
	case is("invalid character") && is("in string"):
		return fmt.Sprintf("Illegal unquoted character ((CTRL-CHAR, code %d)): has to be escaped using backslash to be included in string value", r)
	case is("object key string"):
		return odd("was expecting double-quote to start field name")
	case is("after object key:value"):
		return odd("was expecting comma to separate Object entries")
	case is("after object key"):
		return odd("was expecting a colon to separate field name and value")
	case is("after array element"):
		return odd("was expecting comma to separate Array entries")
	}
	word := func(c rune) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) || c == '_' || c == '$' }
	from := strings.LastIndexFunc(text[:at], func(c rune) bool { return !word(c) }) + 1
	to := len(text)
	if n := strings.IndexFunc(text[at:], func(c rune) bool { return !word(c) }); n >= 0 {
		to = at + n
	}
	if from < to && !unicode.IsDigit(rune(text[from])) {
		return fmt.Sprintf("Unrecognized token '%s': was expecting (JSON String, Number, Array, Object or token 'null', 'true' or 'false')", text[from:to])
	}
	return odd("expected a valid value (JSON String, Number, Array, Object or token 'null', 'true' or 'false')")
}

// jacksonEnd is Jackson's message for a text that ends within a value.
func jacksonEnd(text string) string {
	type open struct {
		kind         string
		line, column int
	}
	var stack []open
	quoted, escaped := false, false
	line, column := 1, 0
	for _, c := range text {
		column++
		switch {
		case escaped:
			escaped = false
		case quoted:
			escaped, quoted = c == '\\', c != '"'
		case c == '"':
			quoted = true
		case c == '{':
			stack = append(stack, open{"Object", line, column})
		case c == '[':
			stack = append(stack, open{"Array", line, column})
		case (c == '}' || c == ']') && len(stack) > 0:
			stack = stack[:len(stack)-1]
		case c == '\n':
			line, column = line+1, 0
		}
	}
	if quoted || len(stack) == 0 {
		return "Unexpected end-of-input: was expecting closing quote for a string value"
	}
	inner := stack[len(stack)-1]
	return fmt.Sprintf("Unexpected end-of-input: expected close marker for %s (start marker at "+jacksonOffsetUnknown+")", inner.kind, inner.line, inner.column)
}

// Source says where the value is, for Exception.At.
func (j JSONValue) Source() string {
	return strings.TrimPrefix(j.path+"; ", "; ") + position(j.text, j.at)
}

func (j JSONValue) mappingError(message string) error {
	return Throw("com.fasterxml.jackson.databind.JsonMappingException", message).At(j.Source())
}

// unexpected is Jackson's error for a value of the wrong type.
func (j JSONValue) unexpected(kind string) error {
	var compact bytes.Buffer
	_ = json.Compact(&compact, []byte(j.raw)) // fails only for an empty text
	return j.mappingError("Expected " + kind + ", received " + compact.String())
}

// parts returns the values in an object or array, and the keys of an object.
func (j JSONValue) parts(opening, kind string) (keys []string, values []JSONValue, err error) {
	if !strings.HasPrefix(j.raw, opening) {
		return nil, nil, j.unexpected(kind)
	}
	decoder := json.NewDecoder(strings.NewReader(j.raw))
	for _, err = decoder.Token(); err == nil && decoder.More(); {
		path := fmt.Sprintf("%s[%d]", j.path, len(values))
		if opening == "{" {
			key, err := decoder.Token()
			if err != nil {
				return nil, nil, err
			}
			keys, path = append(keys, fmt.Sprint(key)), strings.TrimPrefix(fmt.Sprint(j.path, ".", key), ".")
		}
		var raw json.RawMessage
		err = decoder.Decode(&raw)
		values = append(values, JSONValue{string(raw), j.text, j.at + int(decoder.InputOffset()) - len(raw), path})
	}
	return keys, values, err
}

// Object returns the fields of an object. Of a repeated one, the last counts.
func (j JSONValue) Object() (map[string]JSONValue, error) {
	keys, values, err := j.parts("{", "JSON object")
	fields := make(map[string]JSONValue, len(keys))
	for i, key := range keys {
		fields[key] = values[i]
	}
	return fields, err
}

// Field returns a required field of an object.
func (j JSONValue) Field(name string) (JSONValue, error) {
	o, err := j.Object()
	v, ok := o[name]
	if err == nil && !ok {
		err = j.mappingError("No such field exists: `" + name + "`")
	}
	return v, err
}

// Array returns the elements of an array. kind names the array in an error.
func (j JSONValue) Array(kind string) ([]JSONValue, error) {
	_, values, err := j.parts("[", kind)
	return values, err
}

// The names of an array in errors, which depend on how Kafka reads it.
const (
	JSONArray     = "JSON array"
	jacksonListOf = "`JSON array` value"
)

func (j JSONValue) Str() (s string, err error) {
	if !strings.HasPrefix(j.raw, `"`) {
		return "", j.unexpected("`String` value")
	}
	err = json.Unmarshal([]byte(j.raw), &s)
	return s, err
}

func (j JSONValue) Int32() (int32, error) {
	n, err := strconv.ParseInt(j.raw, 10, 32)
	if err != nil {
		return 0, j.unexpected("`Integer` value")
	}
	return int32(n), nil
}

func (j JSONValue) Int64() (int64, error) {
	n, err := strconv.ParseInt(j.raw, 10, 64)
	if err != nil {
		return 0, j.unexpected("`Long` value")
	}
	return n, nil
}

// Int32s reads a list of numbers.
func (j JSONValue) Int32s() ([]int32, error) {
	list, err := j.Array(jacksonListOf)
	if err != nil {
		return nil, err
	}
	all := make([]int32, len(list))
	for i, v := range list {
		if all[i], err = v.Int32(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Strs reads a list of texts.
func (j JSONValue) Strs() ([]string, error) {
	list, err := j.Array(jacksonListOf)
	if err != nil {
		return nil, err
	}
	all := make([]string, len(list))
	for i, v := range list {
		if all[i], err = v.Str(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Version returns the field "version", or 1 if it is missing.
func (j JSONValue) Version() (int32, error) {
	o, err := j.Object()
	if err != nil {
		return 0, err
	}
	v, ok := o["version"]
	if !ok {
		return 1, nil
	}
	return v.Int32()
}
