package serde

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A template is JSON with a placeholder for each field of a schema, for a user to fill in. It has one item in each list, and takes the
// first of several alternatives. Where a type contains itself, the template has null or an empty list.
type template struct {
	text []byte
	open map[any]bool // the types that are being written
}

// templateBytesMax bounds a template, whose size can be exponential in the size of its schema. keeps I2
const templateBytesMax = 64 << 10

func newTemplate() *template { return &template{open: map[any]bool{}} }

func (t *template) write(text string) { t.text = append(t.text, text...) }

func (t *template) writeName(name string) { t.text = appendName(t.text, name) }

// mustSkip reports whether a type must not be expanded, because it contains itself, or the template is too deep or too large.
func (t *template) mustSkip(typ any) bool {
	return t.open[typ] || len(t.open) > nestingMax || len(t.text) > templateBytesMax
}

func (s *avroSchema) template(string) ([]byte, error) {
	t := newTemplate()
	t.writeAvro(s.root)
	return t.text, nil
}

func (t *template) writeAvro(typ *avroType) {
	if t.mustSkip(typ) {
		t.write("null")
		return
	}
	t.open[typ] = true
	defer delete(t.open, typ)
	_, isTime := avroTimeTypes[typ.logical]
	switch {
	case isTime:
		t.text = typ.appendJSON(t.text, int64(0))
	case typ.logical == "decimal" || typ.logical == "big-decimal":
		t.write("0")
	case typ.Kind == "fixed":
		t.text = typ.appendJSON(t.text, make([]byte, min(typ.Size, templateBytesMax)))
	case typ.Kind == "enum" && len(typ.Symbols) > 0:
		t.text = appendString(t.text, typ.Symbols[0])
	case typ.Kind == "array":
		t.write("[")
		if !t.mustSkip(typ.item) {
			t.writeAvro(typ.item)
		}
		t.write("]")
	case typ.Kind == "union":
		if i := slices.IndexFunc(typ.branches, func(b *avroType) bool { return b.Kind != "null" && !t.mustSkip(b) }); i >= 0 {
			t.writeAvro(typ.branches[i])
		} else {
			t.write("null")
		}
	case typ.Kind == "record":
		t.write("{")
		for _, f := range typ.fields {
			t.writeName(f.name)
			t.writeAvro(f.typ)
		}
		t.write("}")
	default:
		zeros := map[string]string{"null": "null", "boolean": "false", "string": `""`, "bytes": `""`, "map": "{}"}
		t.write(cmp.Or(zeros[typ.Kind], "0"))
	}
}

func (s *protobufSchema) template(message string) ([]byte, error) {
	m, err := s.findMessage(message)
	if err != nil {
		return nil, err
	}
	t := newTemplate()
	t.writeProtobuf(m.descriptor)
	return t.text, nil
}

func (t *template) writeProtobuf(message protoreflect.MessageDescriptor) {
	if hasSpecialJSON(message) {
		text, _ := appendSpecialJSON(nil, dynamicpb.NewMessage(message))
		t.write(cmp.Or(string(text), "null"))
		return
	}
	if !t.canExpand(message) {
		t.write("null")
		return
	}
	t.open[message] = true
	defer delete(t.open, message)
	t.write("{")
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		if oneof := f.ContainingOneof(); oneof != nil && oneof.Fields().Get(0) != f {
			continue
		}
		t.writeName(f.TextName())
		switch {
		case f.IsList() && f.Message() != nil && t.canExpand(f.Message()):
			t.write("[")
			t.writeProtobuf(f.Message())
			t.write("]")
		case f.IsList() || f.IsMap() || f.Message() == nil:
			t.text = new(protobufPrinter).appendField(t.text, f, dynamicpb.NewMessage(message).Get(f), 0)
		default:
			t.writeProtobuf(f.Message())
		}
	}
	t.write("}")
}

// canExpand reports whether the template can list the fields of a message. The fields of an Any depend on its content.
func (t *template) canExpand(message protoreflect.MessageDescriptor) bool {
	return !t.mustSkip(message) && message.FullName() != wellKnownPrefix+"Any"
}

func (s *jsonSchema) template(string) ([]byte, error) {
	d, err := s.documents()
	if err != nil {
		return nil, err
	}
	t := newTemplate()
	err = t.writeJSONSchema(d, d.root(), d.parsed[d.root()])
	return t.text, err
}

// writeJSONSchema writes the placeholder for a subschema. in is the document that contains the subschema.
func (t *template) writeJSONSchema(d jsonDocuments, in *source, schema any) error {
	keywords, _ := schema.(map[string]any)
	if ref, ok := keywords["$ref"].(string); ok {
		type place struct {
			in  *source
			ref string
		}
		in, target, err := d.resolve(in, ref)
		if err != nil || t.mustSkip(place{in, ref}) {
			t.write("null")
			return err
		}
		t.open[place{in, ref}] = true
		defer delete(t.open, place{in, ref})
		return t.writeJSONSchema(d, in, target)
	}
	given := partsOf(keywords["enum"])
	for _, keyword := range []string{"default", "const"} {
		if v := keywords[keyword]; v != nil {
			given = []any{v}
		}
	}
	if len(given) > 0 {
		text, err := json.Marshal(given[0])
		t.write(string(text))
		return err
	}
	properties, _ := keywords["properties"].(map[string]any)
	alternatives := slices.DeleteFunc(slices.Concat(partsOf(keywords["oneOf"]), partsOf(keywords["anyOf"]), partsOf(keywords["allOf"])),
		func(alternative any) bool { return jsonTypeOf(alternative) == "null" })
	switch kind := jsonTypeOf(keywords); {
	case properties != nil:
		t.write("{")
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			t.writeName(name)
			if err := t.writeJSONSchema(d, in, properties[name]); err != nil {
				return err
			}
		}
		t.write("}")
	case len(alternatives) > 0:
		return t.writeJSONSchema(d, in, alternatives[0])
	case kind == "array":
		t.write("[")
		start := len(t.text)
		err := t.writeJSONSchema(d, in, keywords["items"])
		if string(t.text[start:]) == "null" {
			t.text = t.text[:start]
		}
		t.write("]")
		return err
	default:
		zeros := map[string]string{"object": "{}", "string": `""`, "number": "0", "integer": "0", "boolean": "false"}
		t.write(cmp.Or(zeros[kind], "null"))
	}
	return nil
}

// jsonTypeOf returns the first of a schema's types that is not "null". It returns "null" only if the schema has no other type.
func jsonTypeOf(schema any) (kind string) {
	keywords, _ := schema.(map[string]any)
	kind, _ = keywords["type"].(string)
	for _, item := range partsOf(keywords["type"]) {
		kind, _ = item.(string)
		if kind != "null" {
			break
		}
	}
	return kind
}
