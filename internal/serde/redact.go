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
	edits  []*edit
	names  *fieldNames
	survey FieldSurvey
}

// An edit drops or replaces what a path leads to. Like the path of a Filter, it goes into every item of an array.
type edit struct {
	path    []string
	drops   bool
	value   string // the replacement, as the user wrote it
	matched bool   // some value has had the field

	avroValues map[avroField]any // the replacement, by the type and the default of a field
}

var (
	// ErrUnreadable marks a value whose fields are not known, so that none can be removed.
	ErrUnreadable = errors.New("the value cannot be decoded")

	editPattern = lazy.Regexp(`(?s)^\s*(\.?` + namePattern + `(?:\.` + namePattern + `)*)\s*(=.*)?$`)
)

// ParseRedaction reads the fields to drop, and replacements of the form FIELD=VALUE. It returns nil if there are none.
func ParseRedaction(drops, sets []string) (*Redaction, error) {
	x := &Redaction{names: newFieldNames()}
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
			if n := min(len(e.path), len(other.path)); slices.EqualFunc(e.path[:n], other.path[:n], x.names.same) {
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
		return x.editJSON(f.Data)
	}
	s, err := r.schema(ctx, ref)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if err := x.names.learn(ctx, r, ref, s.codec, f); err != nil {
		return nil, err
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
	edited, err := x.editJSON(text)
	if err != nil {
		return nil, err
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
	f := &Filter{ignoreCase: true}
	for _, e := range x.edits {
		f.conditions = append(f.conditions, condition{path: e.path})
	}
	f.Survey(&x.survey, text())
}

func (x *Redaction) editJSON(text []byte) (_ []byte, err error) {
	x.surveyNames(func() []byte { return text })
	for _, e := range x.edits {
		if text, err = x.appendEdited(make([]byte, 0, len(text)), gjson.ParseBytes(text), e, e.path, 0); err != nil {
			return nil, err
		}
	}
	return text, nil
}

// appendEdited appends v with an edit applied at the rest of its path. Everything else keeps its text, so no number is rounded.
func (x *Redaction) appendEdited(dst []byte, v gjson.Result, e *edit, path []string, arrays int) (_ []byte, err error) {
	switch {
	case v.IsArray() && arrays == surveyDepthMax:
		return nil, fmt.Errorf("%w: its arrays nest too deeply", ErrUnreadable)
	case v.IsArray():
		dst = append(dst, '[')
		for _, item := range v.ForEach {
			if dst, err = x.appendEdited(appendComma(dst), item, e, path, arrays+1); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case !v.IsObject():
		return append(dst, v.Raw...), e.checkScalar(v.Str)
	}
	dst = append(dst, '{')
	for name, member := range v.ForEach { // a name may be repeated
		steps := x.stepsOf(name.Str, path)
		isOnPath, isField := steps > 0, steps == len(path)
		if e.matched = e.matched || isField; isField && e.drops {
			continue
		}
		dst = append(append(appendComma(dst), name.Raw...), ':')
		switch {
		case isField:
			dst = append(dst, e.replacement(member.Type == gjson.String)...)
		case !isOnPath:
			dst = append(dst, member.Raw...)
		default:
			if dst, err = x.appendEdited(dst, member, e, path[steps:], arrays); err != nil {
				return nil, err
			}
		}
	}
	return append(dst, '}'), nil
}

// stepsOf returns how many steps at the start of a path a member's name stands for. A flattened object has names such as a.b.
func (x *Redaction) stepsOf(name string, path []string) int {
	if x.names.same(name, path[0]) {
		return 1
	}
	if steps := strings.Count(name, ".") + 1; steps <= len(path) && strings.EqualFold(name, strings.Join(path[:steps], ".")) {
		return steps
	}
	return 0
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
