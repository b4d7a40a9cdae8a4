package serde

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A Column says which JSON a field of a schema takes, so that the cell of a table can be converted to it.
// A cell that fits no kind is given as a string, and the encoder then decides.
type Column struct {
	Text    bool // any string
	Number  bool
	Float   bool // a number that may be rounded, unlike an integer or a decimal
	Boolean bool
	Nested  bool // an object or an array
	// Nullable means that it takes null, and Optional that it can be left out.
	Nullable, Optional bool
}

// Columns describe a schema for tabular input.
type Columns struct {
	Fields map[string]Column // of the top-level record, message or object
	Root   Column            // the value itself, for a schema without fields
}

// Columns describes the encoder's schema.
func (e *Encoder) Columns() (Columns, error) { return e.codec.columns(e.message) }

func (s *avroSchema) columns(string) (Columns, error) {
	c := Columns{Fields: map[string]Column{}, Root: s.root.column()}
	for _, f := range s.root.fields {
		column := f.typ.column()
		column.Optional = f.hasDefault && !column.Text // an empty string is a value
		c.Fields[f.name] = column
	}
	return c, nil
}

func (t *avroType) column() (c Column) {
	for _, branch := range append([]*avroType{t}, t.branches...) {
		switch {
		case branch.logical == "decimal" || branch.logical == "big-decimal":
			c.Number = true
		case slices.Contains([]string{"int", "long", "float", "double"}, branch.Kind):
			c.Number = true
		case slices.Contains([]string{"record", "array", "map"}, branch.Kind):
			c.Nested = true
		}
		c.Float = c.Float || branch.Kind == "float" || branch.Kind == "double"
		c.Text = c.Text || branch.Kind == "string"
		c.Boolean = c.Boolean || branch.Kind == "boolean"
		c.Nullable = c.Nullable || branch.Kind == "null"
	}
	return c
}

func (s *protobufSchema) columns(message string) (Columns, error) {
	m, err := s.findMessage(message)
	if err != nil {
		return Columns{}, err
	}
	c := Columns{Fields: map[string]Column{}, Root: Column{Nested: true}}
	for i := range m.descriptor.Fields().Len() {
		f := m.descriptor.Fields().Get(i)
		column := protobufColumn(f)
		column.Optional = f.Cardinality() != protoreflect.Required
		c.Fields[f.TextName()], c.Fields[f.JSONName()] = column, column
	}
	return c, nil
}

func protobufColumn(f protoreflect.FieldDescriptor) Column {
	switch m := f.Message(); {
	case f.IsList() || f.IsMap():
		return Column{Nested: true}
	case m != nil && hasSpecialJSON(m) && m.Fields().ByName("value") != nil: // a wrapper
		return protobufColumn(m.Fields().ByName("value"))
	case m != nil:
		return Column{Nested: true}
	case f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind:
		return Column{Text: true}
	case f.Kind() == protoreflect.BoolKind:
		return Column{Boolean: true}
	}
	return Column{Number: true, Float: f.Kind() == protoreflect.FloatKind || f.Kind() == protoreflect.DoubleKind}
}

func (s *jsonSchema) columns(string) (Columns, error) {
	checker, err := s.checker()
	if err != nil {
		return Columns{}, err
	}
	members, root, err := checker.Properties()
	c := Columns{Fields: map[string]Column{}, Root: jsonColumn(root.Types)}
	for name, p := range members {
		column := jsonColumn(p.Types)
		column.Optional = !p.Required
		c.Fields[name] = column
	}
	return c, err
}

func jsonColumn(types []string) Column {
	has := func(name string) bool { return slices.Contains(types, name) }
	return Column{
		Text: has("string"), Number: has("number") || has("integer"), Float: has("number"), Boolean: has("boolean"),
		Nested: has("object") || has("array"), Nullable: has("null"),
	}
}
