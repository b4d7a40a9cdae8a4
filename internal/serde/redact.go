package serde

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/quire-log/quire/internal/base/lazy"
)

// A Redaction drops or replaces fields of values that are JSON, or that name a schema. It is not safe for concurrent use. keeps I6
type Redaction struct {
	edits   []*edit
	renames *renames
	survey  FieldSurvey
	// DropsRequired also drops a field that the schema requires. In Avro it becomes zero, and in JSON the result may not fit its schema.
	DropsRequired bool
}

// An edit drops or replaces what a path leads to. Like the path of a Filter, it goes into every item of an array.
type edit struct {
	path    []string
	drops   bool
	value   string // the replacement, as the user wrote it
	matched bool   // some value has had the field

	avroValues map[avroField]any // the replacement, by the type and the default of a field
}

// A trail is how far a walk through a value has followed the path of an edit. Where an object lacks a step's name, the walk also
// follows the names that differ from it only in case, to refuse the value if the path ends there.
type trail struct {
	*edit
	steps     int
	otherCase []string // the path as the value writes it; nil while that is the edit's own
}

func (t trail) rest() []string { return t.path[t.steps:] }
func (t trail) isAtEnd() bool  { return t.steps == len(t.path) }

// follow takes one step for each name.
func (t trail) follow(names ...string) trail {
	if !slices.Equal(names, t.rest()[:len(names)]) {
		path := t.path
		if t.otherCase != nil {
			path = t.otherCase
		}
		t.otherCase = slices.Concat(path[:t.steps], names, path[t.steps+len(names):])
	}
	t.steps += len(names)
	return t
}

// reach reports whether the end of a trail is the edit's field. A field in another case may be meant too, or may be another one.
// So that is an error, unless an edit of its own says what becomes of it.
func (x *Redaction) reach(end trail) (isField bool, _ error) {
	if end.otherCase == nil {
		end.matched = true
		return true, nil
	}
	covers := func(e *edit) bool { return slices.Equal(e.path, end.otherCase[:min(len(e.path), len(end.otherCase))]) }
	if slices.ContainsFunc(x.edits, covers) {
		return false, nil
	}
	return false, fmt.Errorf("it has no field %s, but %s in another letter case: name that one instead, or name both",
		pathText(end.path), pathText(end.otherCase))
}

var (
	// ErrUnreadable marks a value whose fields are not known, so that none can be removed.
	ErrUnreadable = errors.New("the value cannot be decoded")

	editPattern = lazy.Regexp(`(?s)^\s*(\.?` + namePattern + `(?:\.` + namePattern + `)*)\s*(=.*)?$`)
)

// ParseRedaction reads the fields to drop, and replacements of the form FIELD=VALUE. It returns nil if there are none.
func ParseRedaction(drops, sets []string) (*Redaction, error) {
	x := &Redaction{renames: newRenames()}
	for i, text := range slices.Concat(drops, sets) {
		m, isDrop := editPattern().FindStringSubmatch(text), i < len(drops)
		switch {
		case isDrop && (m == nil || m[2] != ""):
			return nil, fmt.Errorf("cannot read %.60q: expected a field, such as customer.email", text)
		case !isDrop && (m == nil || m[2] == ""):
			return nil, fmt.Errorf("cannot read %.60q: expected a field and its value, such as customer.name=unknown", text)
		}
		e := &edit{path: parsePath(m[1]), drops: isDrop, value: strings.TrimPrefix(m[2], "=")}
		if len(e.path) == 0 {
			return nil, fmt.Errorf("%.60q names no field", text)
		}
		for _, other := range x.edits {
			if n := min(len(e.path), len(other.path)); slices.Equal(e.path[:n], other.path[:n]) {
				return nil, fmt.Errorf("the fields %s and %s overlap: give only one of them", pathText(other.path), pathText(e.path))
			}
		}
		x.edits = append(x.edits, e)
	}
	if len(x.edits) == 0 {
		return nil, nil
	}
	return x, nil
}

// Drops reports whether a path of field names is one to drop. x may be nil.
func (x *Redaction) Drops(path []string) bool {
	return x != nil && slices.ContainsFunc(x.edits, func(e *edit) bool { return e.drops && slices.Equal(e.path, path) })
}

// Unmatched returns a sentence about the first field that no value has had so far, or "". It may suggest the name of another field.
func (x *Redaction) Unmatched() string {
	i := slices.IndexFunc(x.edits, func(e *edit) bool { return !e.matched })
	if i < 0 {
		return ""
	}
	text := "no record has a field " + pathText(x.edits[i].path)
	if i < len(x.survey.Fields) && x.survey.Fields[i].Similar != "" {
		text += "; did you mean " + x.survey.Fields[i].Similar + "?"
	}
	return text
}

// Apply returns a value without the fields, in its own format and by its own schema. A null or empty value stays as it is.
// r may be nil. If r does not answer, the error is one of which IsUnavailable is true.
func (x *Redaction) Apply(ctx context.Context, r *Registry, f Field) ([]byte, error) {
	if len(f.Data) == 0 {
		return f.Data, nil
	}
	if len(f.Data) > inputMax {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, errTooLarge)
	}
	ref, payload, err := schemaRefOf(f)
	if err != nil {
		if _, err := decodeJSON(f.Data); err != nil {
			return nil, fmt.Errorf("%w: it is not JSON, and names no schema", ErrUnreadable)
		}
		return x.editJSON(f.Data, jsonType{})
	}
	s, err := r.schema(ctx, ref)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if err := x.renames.learn(ctx, r, ref, s.codec, f); err != nil {
		return nil, RegistryError{err}
	}
	edited, err := x.editPayload(s.codec, payload)
	if err != nil {
		return nil, shorten(err)
	}
	_, indexes, inHeader := readSchemaRef(f.Header)
	if !inHeader {
		return slices.Concat(f.Data[:len(f.Data)-len(payload)], edited), nil
	}
	if edited, same := bytes.CutPrefix(edited, indexes); same {
		return append([]byte{}, edited...), nil // an empty message is no tombstone
	}
	return nil, fmt.Errorf("%w: its header names its message in an unusual way", ErrUnreadable)
}

// A RegistryError is a failure of Apply that is not due to the value.
type RegistryError struct{ error }

func (e RegistryError) Unwrap() error { return e.error }

// errNotBySchema leaves out the cause, which may quote the value.
var errNotBySchema = fmt.Errorf("%w: it does not fit its schema", ErrUnreadable)

// editPayload encodes a payload again even if it has none of the fields, because its bytes can hold more than its decoded form.
func (x *Redaction) editPayload(c codec, payload []byte) ([]byte, error) {
	if s, isAvro := c.(*avroSchema); isAvro {
		return x.editAvro(s, payload)
	}
	text, message, err := c.decode(payload)
	if err != nil {
		return nil, errNotBySchema
	}
	var t jsonType
	if s, isProtobuf := c.(*protobufSchema); isProtobuf {
		root, err := s.target(message)
		if err != nil {
			return nil, errNotBySchema
		}
		t = jsonType{root.descriptor, s.types}
	}
	edited, err := x.editJSON(text, t)
	if err != nil {
		return nil, err
	}
	if x.DropsRequired && c.format() == JSONSchema {
		return edited, nil
	}
	encoded, err := c.encode(nil, edited, message)
	if err == nil {
		return encoded, nil
	}
	if _, err := c.encode(nil, text, message); err != nil { // such as Protobuf with fields that its schema lacks
		return nil, errNotBySchema
	}
	return nil, fmt.Errorf("the changed value does not fit its schema: %w", err)
}

// surveyNames looks for the field that a misspelt path means, as long as that is of use. text gives the value as JSON.
func (x *Redaction) surveyNames(text func() []byte) {
	if x.survey.Records >= suggestFromRecords || x.Unmatched() == "" {
		return
	}
	f := &Filter{}
	for _, e := range x.edits {
		f.conditions = append(f.conditions, condition{path: e.path})
	}
	f.Survey(&x.survey, text())
}

// checkScalar refuses a text on the way to the field that is itself a JSON object or array, and so may hide the field.
func (e *edit) checkScalar(text string) error {
	if text = strings.TrimSpace(text); (strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")) && gjson.Valid(text) {
		return fmt.Errorf("%w: a string on the way to field %s holds JSON of its own", ErrUnreadable, pathText(e.path))
	}
	return nil
}

// replacement returns the edit's value as JSON. It is a string if it is not JSON, or if it replaces a string and is not null.
func (e *edit) replacement(ofString bool) []byte {
	if json.Valid([]byte(e.value)) && (!ofString || e.value == "null" || e.value[0] == '"') {
		return []byte(e.value)
	}
	return appendString(nil, e.value)
}
