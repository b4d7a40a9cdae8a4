package avroschema

import (
	"math"
	"strconv"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A Logical is a logical type, such as a date or a decimal.
type Logical struct {
	Name             string
	Precision, Scale int // of a decimal
}

// logicalKinds has the logical types that suit one primitive type.
var logicalKinds = map[string]string{
	"date": "int", "time-millis": "int", "time-micros": "long", "big-decimal": "bytes",
	"timestamp-millis": "long", "timestamp-micros": "long", "timestamp-nanos": "long",
	"local-timestamp-millis": "long", "local-timestamp-micros": "long", "local-timestamp-nanos": "long",
}

// Logical returns the logical type of Avro's specification that the type has. It is zero if there is none, or it is invalid for the type.
func (t *Type) Logical() Logical {
	logical := Logical{Name: t.node.Get("logicalType").Text()}
	var valid bool
	switch logical.Name {
	case "decimal":
		logical.Precision = intOf(t.node.Get("precision"))
		if scale := t.node.Get("scale"); scale != nil && scale.Kind() != orderedjson.Null {
			logical.Scale = intOf(scale)
		}
		holdsPrecision := t.Kind == "bytes" || (t.Kind == "fixed" && float64(logical.Precision) <= math.Log10(2)*float64(8*t.Size-1))
		valid = holdsPrecision && logical.Precision > 0 && logical.Scale >= 0 && logical.Scale <= logical.Precision
	case "uuid":
		valid = t.Kind == "string" || (t.Kind == "fixed" && t.Size == 16)
	case "duration":
		valid = t.Kind == "fixed" && t.Size == 12
	default:
		valid = logicalKinds[logical.Name] == t.Kind
	}
	if !valid {
		return Logical{}
	}
	return logical
}

// intOf returns -1 for all that is not an int.
func intOf(v *orderedjson.Value) int {
	n, err := strconv.ParseInt(v.Text(), 10, 32)
	if err != nil || !v.IsInteger() {
		return -1
	}
	return int(n)
}

// leadingProperties returns the names of the properties that the registry prints first. They are those of a valid logical type:
// of Confluent's own always, and of the specification's in a normalized text.
func (t *Type) leadingProperties(normalize bool) []string {
	names := []string{"logicalType", "precision", "scale"}
	if t.isVariantOrMap() {
		return names[:1]
	}
	switch logical := t.Logical(); {
	case !normalize || logical.Name == "":
		return nil
	case logical.Name != "decimal":
		return names[:1]
	case t.node.Get("scale").Kind() == orderedjson.Null: // decoding takes this for 0, but Java for invalid
		return nil
	case logical.Scale == 0:
		return names[:2]
	}
	return names
}

// isVariantOrMap reports whether the type is a valid use of one of Confluent's own logical types.
func (t *Type) isVariantOrMap() bool {
	switch t.node.Get("logicalType").Text() {
	case "variant":
		isPart := func(f Field) bool { return f.Type.Kind == "bytes" && (f.Name == "metadata" || f.Name == "value") }
		return len(t.Fields) == 2 && isPart(t.Fields[0]) && isPart(t.Fields[1])
	case "map":
		return t.Kind == "array" && len(t.Item.Fields) == 2 && t.Item.Fields[0].Name == "key" && t.Item.Fields[1].Name == "value"
	}
	return false
}
