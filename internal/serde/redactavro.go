package serde

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// editAvro edits the library's value and not its JSON, which does not say which branch of a union each other field has.
func (x *Redaction) editAvro(s *avroSchema, payload []byte) ([]byte, error) {
	if s.root.Kind == "bytes" {
		return nil, fmt.Errorf("%w: its schema has only bytes", ErrUnreadable)
	}
	if err := s.checkMemory(payload); err != nil {
		return nil, errNotBySchema
	}
	var v any
	if rest, err := s.wire.Decode(payload, &v, avro.TaggedUnions()); err != nil || len(rest) > 0 {
		return nil, errNotBySchema
	}
	x.surveyNames(func() []byte { return s.root.appendJSON(nil, v) })
	for _, e := range x.edits {
		if err := x.editAvroValue(s.root, v, trail{edit: e}); err != nil {
			return nil, err
		}
	}
	edited, err := s.wire.AppendEncode(nil, v)
	if err != nil {
		return nil, errNotBySchema
	}
	return edited, nil
}

// editAvroValue applies an edit at the rest of its path, in place.
func (x *Redaction) editAvroValue(t *avroType, v any, at trail) error {
	switch v := v.(type) {
	case string:
		return at.checkScalar(v)
	case []byte:
		return at.checkScalar(string(v))
	case []any:
		for _, item := range v {
			if err := x.editAvroValue(t.item, item, at); err != nil {
				return err
			}
		}
	case map[string]any:
		return x.editAvroObject(t, v, at)
	}
	return nil
}

// editAvroObject edits a union, a record or a map.
func (x *Redaction) editAvroObject(t *avroType, members map[string]any, at trail) (err error) {
	for _, branch := range t.branches {
		if v, chosen := members[branch.tag]; chosen {
			return x.editAvroValue(branch, v, at)
		}
	}
	fields := t.fields
	if t.Kind == "map" {
		for key := range members {
			fields = append(fields, avroField{name: key, tag: key, typ: t.item})
		}
	}
	wanted := at.rest()[0]
	isWanted := func(f avroField) bool {
		return f.name == wanted || (t.Kind == "record" && x.renames.callsAvro(t, f.name, wanted))
	}
	for _, f := range fields {
		var next trail
		switch {
		case isWanted(f):
			next = at.follow(wanted)
		case strings.EqualFold(f.name, wanted) && !slices.ContainsFunc(fields, isWanted):
			next = at.follow(f.name)
		default:
			continue
		}
		if next.isAtEnd() {
			err = x.editAvroField(t, members, f, next)
		} else {
			err = x.editAvroValue(f.typ, members[f.tag], next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// editAvroField edits the member of a record or a map at which a trail ends.
func (x *Redaction) editAvroField(t *avroType, members map[string]any, f avroField, end trail) error {
	isField, err := x.reach(end)
	switch {
	case !isField:
	case end.drops && t.Kind == "map":
		delete(members, f.tag)
	default:
		members[f.tag], err = end.avroReplacement(f, x.DropsRequired)
	}
	return err
}

// avroReplacement returns the library's form of the new value of a field. It builds that once for each field.
func (e *edit) avroReplacement(f avroField, dropsRequired bool) (v any, err error) {
	key := avroField{typ: f.typ, defaultValue: f.defaultValue}
	if v, known := e.avroValues[key]; known {
		return v, nil
	}
	encoded, err := e.encodeReplacement(f, dropsRequired)
	if err != nil {
		return nil, err
	}
	wire, err := f.typ.parseWireSchema()
	if err != nil {
		return nil, err
	}
	if _, err := wire.Decode(encoded, &v, avro.TaggedUnions()); err != nil {
		return nil, rootCause(err)
	}
	if e.avroValues == nil || len(e.avroValues) == cacheSize {
		e.avroValues = map[avroField]any{}
	}
	e.avroValues[key] = v
	return v, nil
}

// encodeReplacement encodes the new value of a field. A record has all its fields, so a dropped one is null, or else has its default.
func (e *edit) encodeReplacement(f avroField, dropsRequired bool) (encoded []byte, err error) {
	at := pathText(e.path)
	if e.drops {
		if encoded, err = f.typ.encode(nil, []byte("null"), at); err == nil {
			return encoded, nil
		}
		if dropsRequired {
			return f.typ.appendZero(nil, 0)
		}
		encoder := avroEncoder{stepsLeft: avroStepsFree}
		if encoder.field(&f, absent) != nil {
			return nil, fmt.Errorf("its Avro schema requires field %s, without a default: give it a value with --set %[1]s=VALUE", at)
		}
		return encoder.out, nil
	}
	for _, asString := range []bool{false, true} {
		if encoded, err = f.typ.encode(nil, e.replacement(asString), at); err == nil {
			return encoded, nil
		}
	}
	return nil, fmt.Errorf("the changed value does not fit its schema: %w", err)
}

// appendZero appends the encoding of a value that says nothing.
func (t *avroType) appendZero(dst []byte, depth int) (_ []byte, err error) {
	if depth > avroDepthMax || len(dst)+t.Size > inputMax {
		return nil, errTooLarge
	}
	switch t.Kind {
	case "null":
		return dst, nil
	case "float":
		return append(dst, make([]byte, 4)...), nil
	case "double":
		return append(dst, make([]byte, 8)...), nil
	case "fixed":
		return append(dst, make([]byte, t.Size)...), nil
	case "union":
		if len(t.branches) == 0 {
			return nil, errNotBySchema
		}
		i := max(slices.IndexFunc(t.branches, func(branch *avroType) bool { return branch.Kind == "null" }), 0)
		return t.branches[i].appendZero(binary.AppendVarint(dst, int64(i)), depth+1)
	case "record":
		for i := 0; i < len(t.fields) && err == nil; i++ {
			dst, err = t.fields[i].typ.appendZero(dst, depth+1)
		}
		return dst, err
	}
	return append(dst, 0), nil
}
