package serde

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/quire-log/quire/internal/serde/jsonschema"
)

// A TimeKind says which part of a date and a time a field holds.
type TimeKind string

// The kinds of time. A field takes each as a string in the form of RFC 3339.
const (
	Date           TimeKind = "date"
	TimeOfDay      TimeKind = "time of day"
	LocalTimestamp TimeKind = "local timestamp" // without a time zone
	Timestamp      TimeKind = "timestamp"
)

// A Column says which JSON a field of a schema takes, so that the cell of a table can be converted to it.
// A cell that fits no kind is given as a string, and the encoder then decides.
type Column struct {
	Text     bool // any string
	Bytes    bool // any string, or {"base64":"..."}
	Symbols  []string
	Number   bool
	Fraction bool // a number that need not be whole
	Float    bool // a number that may be rounded, unlike an integer or a decimal
	Boolean  bool
	Time     TimeKind
	Nested   bool // an object or an array
	// Nullable means that it takes null, and Optional that it can be left out.
	Nullable, Optional bool

	// Name is the field's own name, if Fields has it under several.
	Name string
	// Fields returns those of a record, a message or an object. It is nil for any other type.
	Fields func() (map[string]Column, error)
	// Open means that the object may have other members than its Fields.
	Open bool
}

// Column describes the values of the encoder's schema.
func (e *Encoder) Column() (Column, error) { return e.codec.column(e.message) }

func (s *avroSchema) column(string) (Column, error) { return s.root.column(), nil }

func (t *avroType) column() (c Column) {
	records := 0
	for _, branch := range append([]*avroType{t}, t.branches...) {
		_, isTime := avroTimeTypes[branch.logical]
		switch kind := branch.Kind; {
		case isTime:
			c.Time = avroTimeKind(branch.logical)
		case branch.isDecimal():
			c.Number, c.Fraction = true, c.Fraction || branch.scale > 0 || branch.logical == "big-decimal"
		case kind == "int" || kind == "long":
			c.Number = true
		case kind == "float" || kind == "double":
			c.Number, c.Fraction, c.Float = true, true, true
		case kind == "record":
			c.Nested, c.Fields = true, branch.fieldColumns
			records++
		case kind == "array" || kind == "map" || branch.logical == "duration":
			c.Nested = true
		case (kind == "bytes" || kind == "fixed") && branch.logical == "":
			c.Bytes = true
		}
		c.Symbols = append(c.Symbols, branch.Symbols...)
		c.Text = c.Text || branch.Kind == "string"
		c.Boolean = c.Boolean || branch.Kind == "boolean"
		c.Nullable = c.Nullable || branch.Kind == "null"
	}
	if records > 1 {
		c.Fields = nil
	}
	c.Number = c.Number && c.Time == "" // the encoder could take a number for a count since 1970
	return c
}

func avroTimeKind(logical string) TimeKind {
	switch {
	case strings.HasPrefix(logical, "local-timestamp"):
		return LocalTimestamp
	case strings.HasPrefix(logical, "timestamp"):
		return Timestamp
	case strings.HasPrefix(logical, "time"):
		return TimeOfDay
	}
	return Date
}

func (t *avroType) fieldColumns() (map[string]Column, error) {
	fields := map[string]Column{}
	for _, f := range t.fields {
		column := f.typ.column()
		column.Optional = f.defaultValue != nil && !column.Text && !column.Bytes // an empty string is a value
		fields[f.name] = column
	}
	return fields, nil
}

func (s *protobufSchema) column(message string) (Column, error) {
	m, err := s.findMessage(message)
	if err != nil {
		return Column{}, err
	}
	return messageColumn(m.descriptor), nil
}

func messageColumn(m protoreflect.MessageDescriptor) Column {
	return Column{Nested: true, Fields: func() (map[string]Column, error) {
		fields := map[string]Column{}
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			column := protobufColumn(f)
			column.Name, column.Optional = f.TextName(), f.Cardinality() != protoreflect.Required
			fields[f.TextName()], fields[f.JSONName()] = column, column
		}
		return fields, nil
	}}
}

func protobufColumn(f protoreflect.FieldDescriptor) Column {
	switch m := f.Message(); {
	case f.IsList() || f.IsMap():
		return Column{Nested: true}
	case m != nil && isTimestamp(m):
		return Column{Time: Timestamp}
	case m != nil && hasSpecialJSON(m) && m.Fields().ByName("value") != nil: // a wrapper
		return protobufColumn(m.Fields().ByName("value"))
	case m != nil && hasSpecialJSON(m):
		isValue := m.Name() == "Value"
		return Column{Nested: true, Number: isValue, Fraction: isValue, Float: isValue}
	case m != nil:
		return messageColumn(m)
	case f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind:
		return Column{Text: true}
	case f.Kind() == protoreflect.BoolKind:
		return Column{Boolean: true}
	case f.Kind() == protoreflect.EnumKind:
		c := Column{Number: true}
		for i := range f.Enum().Values().Len() {
			c.Symbols = append(c.Symbols, string(f.Enum().Values().Get(i).Name()))
		}
		return c
	}
	isFloat := f.Kind() == protoreflect.FloatKind || f.Kind() == protoreflect.DoubleKind
	return Column{Number: true, Fraction: isFloat, Float: isFloat}
}

func (s *jsonSchema) column(string) (Column, error) {
	checker, err := s.checker()
	if err != nil {
		return Column{}, err
	}
	root, err := checker.Root()
	return jsonColumn(root), err
}

func jsonColumn(p jsonschema.Property) Column {
	has := func(name string) bool { return slices.Contains(p.Types, name) }
	c := Column{
		Text: has("string") || len(p.Types) == 0, Number: has("number") || has("integer"), Fraction: has("number"), Float: has("number"),
		Boolean: has("boolean"), Nested: has("object") || has("array"), Nullable: has("null"), Optional: !p.Required, Open: true,
	}
	if c.Time = map[string]TimeKind{"date": Date, "date-time": Timestamp}[cmp.Or(p.Formats...)]; c.Time != "" {
		c.Text = false
	}
	if has("object") || len(p.Types) == 0 {
		c.Fields = jsonFields(p)
	}
	return c
}

func jsonFields(p jsonschema.Property) func() (map[string]Column, error) {
	return func() (map[string]Column, error) {
		members, err := p.Members()
		fields := map[string]Column{}
		for name, member := range members {
			fields[name] = jsonColumn(member)
		}
		return fields, err
	}
}
