package serde

import (
	"fmt"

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
		if err := x.editAvroValue(s.root, v, e, e.path); err != nil {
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
func (x *Redaction) editAvroValue(t *avroType, v any, e *edit, path []string) error {
	switch v := v.(type) {
	case string:
		return e.checkScalar(v)
	case []byte:
		return e.checkScalar(string(v))
	case []any:
		for _, item := range v {
			if err := x.editAvroValue(t.item, item, e, path); err != nil {
				return err
			}
		}
	case map[string]any:
		return x.editAvroObject(t, v, e, path)
	}
	return nil
}

// editAvroObject edits a union, a record or a map.
func (x *Redaction) editAvroObject(t *avroType, members map[string]any, e *edit, path []string) (err error) {
	for _, branch := range t.branches {
		if v, chosen := members[branch.tag]; chosen {
			return x.editAvroValue(branch, v, e, path)
		}
	}
	fields := t.fields
	if t.Kind == "map" {
		for key := range members {
			fields = append(fields, avroField{name: key, tag: key, typ: t.item})
		}
	}
	for _, f := range fields {
		if !x.names.same(f.name, path[0]) {
			continue
		}
		e.matched = e.matched || len(path) == 1
		switch {
		case len(path) > 1:
			err = x.editAvroValue(f.typ, members[f.tag], e, path[1:])
		case e.drops && t.Kind == "map":
			delete(members, f.tag)
		default:
			members[f.tag], err = e.avroReplacement(f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// avroReplacement returns the library's form of the new value of a field. It builds that once for each field.
func (e *edit) avroReplacement(f avroField) (v any, err error) {
	key := avroField{typ: f.typ, defaultValue: f.defaultValue}
	if v, known := e.avroValues[key]; known {
		return v, nil
	}
	encoded, err := e.encodeReplacement(f)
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
func (e *edit) encodeReplacement(f avroField) (encoded []byte, err error) {
	at := pathText(e.path)
	if e.drops {
		if encoded, err = f.typ.encode(nil, []byte("null"), at); err == nil {
			return encoded, nil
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
