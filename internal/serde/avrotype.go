package serde

import (
	"errors"
	"strconv"

	"github.com/quire-log/quire/internal/serde/avroschema"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/schema"
)

// An avroType is a type of a schema, with what decoding and encoding add to it and to the types inside it.
type avroType struct {
	*avroschema.Type
	tag string // its name in the wire schema

	logical          string // the logical type; "" if there is none, or it is invalid for the kind
	precision, scale int
	fields           []avroField
	fieldIndexes     map[string]int
	item             *avroType
	branches         []*avroType
}

type avroField struct {
	name         string
	tag          string // its name in the wire schema
	typ          *avroType
	defaultValue *jsontape.Tape // nil if there is none; not checked against the field's type
}

// parseAvro returns the type of the last source. Like Confluent's deserializer, it does not check names and defaults.
func parseAvro(sources []source) (*avroType, error) {
	var texts []schema.Source
	for _, s := range sources {
		texts = append(texts, schema.Source{Name: s.Name, Text: string(standardJSON([]byte(s.Text)))})
	}
	last := len(texts) - 1
	root, err := avroschema.ParseType(texts[last].Text, texts[:last])
	if err != nil {
		return nil, err
	}
	return avroTypes{}.prepare(root, 0)
}

// avroTypes has the avroType of each type that has been prepared.
type avroTypes map[*avroschema.Type]*avroType

func (types avroTypes) prepare(parsed *avroschema.Type, depth int) (_ *avroType, err error) {
	if depth > avroschema.DepthMax {
		return nil, errors.New("its types nest too deeply")
	}
	if t := types[parsed]; t != nil {
		return t, nil
	}
	t := &avroType{Type: parsed, tag: parsed.Kind}
	types[parsed] = t
	if t.IsNamed() {
		t.tag = "T" + strconv.Itoa(len(types))
	}
	if logical := t.Logical(); t.Kind != "string" { // a UUID in a string needs no conversion
		t.logical, t.precision, t.scale = logical.Name, logical.Precision, logical.Scale
	}
	t.fieldIndexes = make(map[string]int, len(t.Fields))
	for i, f := range t.Fields {
		field := avroField{name: f.Name, tag: "f" + strconv.Itoa(i)}
		t.fieldIndexes[f.Name] = i
		if f.Default != nil {
			field.defaultValue = new(jsontape.Tape)
			if err := field.defaultValue.Parse(f.Default.Append(nil)); err != nil {
				return nil, err
			}
		}
		if field.typ, err = types.prepare(f.Type, depth+1); err != nil {
			return nil, err
		}
		t.fields = append(t.fields, field)
	}
	t.branches = make([]*avroType, len(t.Branches))
	for i, branch := range t.Branches {
		if t.branches[i], err = types.prepare(branch, depth+1); err != nil {
			return nil, err
		}
	}
	if t.Item != nil {
		t.item, err = types.prepare(t.Item, depth+1)
	}
	return t, err
}

// The wire schema names each enum symbol by symbolPrefix and the symbol's index.
const symbolPrefix = "s"

// wireSchema returns the simplified schema by which the library reads and writes. It has only what determines the bytes, and nothing
// that the library could refuse: its names are generated, and it has no defaults and no logical types.
func (t *avroType) wireSchema(written map[*avroType]bool) any {
	if written[t] {
		return t.tag
	}
	node := map[string]any{"type": t.Kind}
	parts := []any{}
	if t.IsNamed() {
		node["name"] = t.tag
		written[t] = true
	}
	switch t.Kind {
	case "union":
		for _, branch := range t.branches {
			parts = append(parts, branch.wireSchema(written))
		}
		return parts
	case "record":
		for _, f := range t.fields {
			parts = append(parts, map[string]any{"name": f.tag, "type": f.typ.wireSchema(written)})
		}
		node["fields"] = parts
	case "enum":
		for i := range t.Symbols {
			parts = append(parts, symbolPrefix+strconv.Itoa(i))
		}
		node["symbols"] = parts
	case "fixed":
		node["size"] = t.Size
	case "array":
		node["items"] = t.item.wireSchema(written)
	case "map":
		node["values"] = t.item.wireSchema(written)
	default:
		return t.Kind
	}
	return node
}
