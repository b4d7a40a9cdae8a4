package iceberg

import (
	"encoding/json"
	"fmt"
	"strings"
)

// A Kind is a type, as Iceberg spells it.
type Kind string

// The kinds that tables have.
const (
	Boolean     Kind = "boolean"
	Int         Kind = "int"
	Long        Kind = "long"
	Float       Kind = "float"
	Double      Kind = "double"
	Decimal     Kind = "decimal"
	Date        Kind = "date"
	Time        Kind = "time"
	Timestamp   Kind = "timestamp"
	TimestampTZ Kind = "timestamptz"
	String      Kind = "string"
	Binary      Kind = "binary"
	Struct      Kind = "struct"
	List        Kind = "list"
	Map         Kind = "map"
)

// A Column is a field of a schema or a struct, the element of a list, or the key or the value of a map.
type Column struct {
	ID               int
	Name             string
	Required         bool
	Kind             Kind
	Precision, Scale int
	Fields           []*Column // a list has one, and a map two
}

// A Schema is one version of a table's columns.
type Schema struct {
	ID      int       `json:"schema-id"`
	Type    Kind      `json:"type"` // Struct
	Columns []*Column `json:"fields"`
}

// Clone returns a deep copy of columns.
func Clone(columns []*Column) (copies []*Column) {
	for _, c := range columns {
		copied := *c
		copied.Fields = Clone(c.Fields)
		copies = append(copies, &copied)
	}
	return copies
}

// LastID returns the highest id of columns and their parts.
func LastID(columns []*Column) (last int) {
	for _, c := range columns {
		last = max(last, c.ID, LastID(c.Fields))
	}
	return last
}

type storedField struct {
	ID       int             `json:"id"`
	Name     string          `json:"name"`
	Required bool            `json:"required"`
	Type     json.RawMessage `json:"type"`
}

type storedType struct {
	Type            Kind            `json:"type"`
	Fields          []*Column       `json:"fields,omitempty"`
	ElementID       int             `json:"element-id,omitempty"`
	ElementRequired *bool           `json:"element-required,omitempty"`
	Element         json.RawMessage `json:"element,omitempty"`
	KeyID           int             `json:"key-id,omitempty"`
	Key             json.RawMessage `json:"key,omitempty"`
	ValueID         int             `json:"value-id,omitempty"`
	ValueRequired   *bool           `json:"value-required,omitempty"`
	Value           json.RawMessage `json:"value,omitempty"`
}

const decimalFormat = "decimal(%d, %d)"

// MarshalJSON writes a field of a struct.
func (c *Column) MarshalJSON() ([]byte, error) {
	typ, err := c.marshalType()
	if err != nil {
		return nil, err
	}
	return json.Marshal(storedField{c.ID, c.Name, c.Required, typ})
}

func (c *Column) marshalType() (_ json.RawMessage, err error) {
	t := storedType{Type: c.Kind}
	switch c.Kind {
	case Decimal:
		return json.Marshal(fmt.Sprintf(decimalFormat, c.Precision, c.Scale))
	case Struct:
		t.Fields = c.Fields
	case List:
		t.ElementID, t.ElementRequired = c.Fields[0].ID, &c.Fields[0].Required
		t.Element, err = c.Fields[0].marshalType()
	case Map:
		t.KeyID, t.ValueID, t.ValueRequired = c.Fields[0].ID, c.Fields[1].ID, &c.Fields[1].Required
		if t.Key, err = c.Fields[0].marshalType(); err == nil {
			t.Value, err = c.Fields[1].marshalType()
		}
	default:
		return json.Marshal(c.Kind)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(t)
}

// UnmarshalJSON reads what MarshalJSON has written.
func (c *Column) UnmarshalJSON(text []byte) error {
	var f storedField
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	*c = Column{ID: f.ID, Name: f.Name, Required: f.Required}
	return c.unmarshalType(f.Type)
}

func (c *Column) unmarshalType(text json.RawMessage) error {
	if json.Unmarshal(text, &c.Kind) == nil {
		if !strings.HasPrefix(string(c.Kind), string(Decimal)) {
			return nil
		}
		_, err := fmt.Sscanf(string(c.Kind), decimalFormat, &c.Precision, &c.Scale)
		c.Kind = Decimal
		return err
	}
	var t storedType
	if err := json.Unmarshal(text, &t); err != nil {
		return err
	}
	c.Kind, c.Fields = t.Type, t.Fields
	var parts []json.RawMessage
	switch t.Type {
	case List:
		c.Fields = []*Column{{ID: t.ElementID, Name: "element", Required: t.ElementRequired != nil && *t.ElementRequired}}
		parts = []json.RawMessage{t.Element}
	case Map:
		c.Fields = []*Column{{ID: t.KeyID, Name: "key", Required: true}, {ID: t.ValueID, Name: "value"}}
		parts = []json.RawMessage{t.Key, t.Value}
	}
	for i, part := range parts {
		if err := c.Fields[i].unmarshalType(part); err != nil {
			return err
		}
	}
	return nil
}
