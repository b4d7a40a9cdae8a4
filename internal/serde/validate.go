package serde

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/serde/schema"
)

// A Validator checks payloads against a schema. Unlike decoding, it is strict. It is safe for concurrent use. keeps I2
type Validator interface {
	// Validate returns why the bytes after a schema id do not fit, or nil. After a *jsonschema.UncheckedError, that is unknown.
	// Any other error may quote the payload, and schema.Summary returns the part that does not.
	Validate(payload []byte) error
}

// NewValidator takes the registry's name of a language, and the arguments of a schema.Parser.
// For Avro and Protobuf, the Validator builds no values. For JSON Schema, it needs jsonschema.CheckBytes for each payload.
func NewValidator(ctx context.Context, language, text string, references []schema.Source) (Validator, error) {
	sources := append(slices.Clip(references), source{Name: rootSource, Text: text})
	switch language {
	case "AVRO":
		root, err := parseAvro(sources)
		return avroValidator{root}, err
	case "PROTOBUF":
		compiled, err := compileProtobuf(ctx, sources)
		if err != nil {
			return nil, err
		}
		return newProtobufValidator(compiled), nil
	case "JSON":
		checker, err := jsonschema.NewChecker(text, references)
		return jsonValidator{checker}, err
	}
	return nil, fmt.Errorf("its type %.40q is unknown", language)
}

type jsonValidator struct{ checker *jsonschema.Checker }

func (v jsonValidator) Validate(payload []byte) error {
	if !utf8.Valid(payload) {
		return &schema.Misfit{Cause: errNotUTF8, Summary: errNotUTF8.Error()}
	}
	return v.checker.Check(payload)
}

var (
	errNotUTF8   = errors.New("the text is not UTF-8")
	errCutShort  = errors.New("the data ends too early")
	errBadNumber = errors.New("a number is cut short or too large")
	errDeepValue = errors.New("the data nests too deeply")
)

// A fieldError names the place of a mismatch.
type fieldError struct {
	path  []string // the innermost field first
	cause error
}

func (e *fieldError) Error() string {
	path := slices.Clone(e.path)
	slices.Reverse(path)
	return fmt.Sprintf("in the field %.200s, %v", strings.Join(path, "."), e.cause)
}

// summarized adds to the error of a binary format its place, without the numbers in it, which come from the payload.
func summarized(err error) error {
	placed, ok := errors.AsType[*fieldError](err)
	if !ok {
		return err
	}
	var path []string
	for _, step := range slices.Backward(placed.path) {
		if strings.Trim(step, "0123456789") == "" {
			step = "*"
		}
		path = append(path, step)
	}
	return &schema.Misfit{Cause: err, Summary: fmt.Sprintf("the fault is in the field %.200s", strings.Join(path, "."))}
}

// inField puts a name before the place of an error.
func inField(name string, err error) error {
	const nameMax = 100
	placed, ok := errors.AsType[*fieldError](err)
	if !ok {
		placed = &fieldError{cause: err}
	}
	placed.path = append(placed.path, name[:min(len(name), nameMax)])
	return placed
}
