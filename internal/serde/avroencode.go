package serde

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// An avroConverter converts parsed JSON into the value that the library encodes by the wire schema, in which each union names its
// branch. It fails rather than drop or change data. It also bounds its work, which is exponential for nested unions. keeps I2
type avroConverter struct {
	stepsLeft int
	// inDefault is set while a field's default is converted. Defaults use Avro's own JSON encoding,
	// in which each character of a string is one byte, and logical types are ignored.
	inDefault bool
}

// bytesPerStep is how many bytes of a long scalar or path count as one step of work.
const bytesPerStep = 16

var errTooManySteps = errors.New(`it takes too long to encode: make it smaller, or name its unions' branches, as in {"NAME":{...}}`)

// spend subtracts steps from the budget, and reports whether the budget was enough.
func (c *avroConverter) spend(steps int) bool {
	c.stepsLeft -= steps
	return c.stepsLeft >= 0
}

// missingFields is an error that lists the paths of all the fields that a value lacks.
type missingFields []string

func (m missingFields) Error() string {
	if len(m) == 1 {
		return fmt.Sprintf("the field %s is missing", m[0])
	}
	return fmt.Sprintf("%d fields are missing: %s", len(m), strings.Join(m, ", "))
}

// collect adds the fields of a missingFields error and returns nil. It returns any other error unchanged.
func (m *missingFields) collect(err error) error {
	if more, ok := errors.AsType[missingFields](err); ok {
		*m = append(*m, more...)
		return nil
	}
	return err
}

func (m missingFields) orNil() error {
	if len(m) == 0 {
		return nil
	}
	return m
}

func (s *avroSchema) encode(dst, text []byte, _ string) ([]byte, error) {
	v, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	c := avroConverter{stepsLeft: 500_000 + 4*len(text)}
	v, _, err = c.convert(s.root, v, "")
	if c.stepsLeft < 0 {
		return nil, errTooManySteps
	}
	if err != nil {
		return nil, err
	}
	// Confluent's deserializers expect a top-level bytes value without its length.
	if raw, ok := v.([]byte); ok && s.root.Kind == "bytes" {
		return append(dst, raw...), nil
	}
	dst, err = s.wire.AppendEncode(dst, v)
	return dst, rootCause(err)
}

func pathTo(at, name string) string { return strings.TrimPrefix(at+"."+name, ".") }

func describePath(at string) string {
	if at == "" {
		return "the value"
	}
	return "field " + at
}

// convert converts v to the type t. rounded reports that v is a number that t cannot hold exactly. at is the path to v, for errors.
func (c *avroConverter) convert(t *avroType, v any, at string) (_ any, rounded bool, err error) {
	if !c.spend(1 + len(at)/(4*bytesPerStep)) {
		return nil, false, errTooManySteps
	}
	var missing missingFields
	items, isArray := v.([]any)
	members, isObject := v.(map[string]any)
	switch {
	case t.Kind == "union":
		v, err = c.convertUnion(t, v, at)
		return v, false, err
	case t.Kind == "array" && isArray:
		converted := make([]any, len(items))
		for i, item := range items {
			converted[i], _, err = c.convert(t.item, item, pathTo(at, strconv.Itoa(i)))
			if missing.collect(err) != nil {
				return nil, false, err
			}
		}
		return converted, false, missing.orNil()
	case t.Kind == "map" && isObject:
		converted := map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(members)) {
			converted[key], _, err = c.convert(t.item, members[key], pathTo(at, key))
			if missing.collect(err) != nil {
				return nil, false, err
			}
		}
		return converted, false, missing.orNil()
	case t.Kind == "record" && isObject:
		v, err = c.convertRecord(t, members, at)
		return v, false, err
	}
	if v, rounded, err = c.convertScalar(t, v); err != nil {
		err = fmt.Errorf("%s: %w", describePath(at), err)
	}
	return v, rounded, err
}

// convertRecord converts a JSON object to a record. A missing field gets its default, and an unknown member is an error.
func (c *avroConverter) convertRecord(t *avroType, members map[string]any, at string) (_ any, err error) {
	converted := map[string]any{}
	unknown := maps.Clone(members)
	c.stepsLeft -= len(members) / bytesPerStep
	var missing missingFields
	for _, field := range t.fields {
		path := pathTo(at, field.name)
		if member, given := members[field.name]; given {
			delete(unknown, field.name)
			converted[field.tag], _, err = c.convert(field.typ, member, path)
		} else {
			converted[field.tag], err = c.convertDefault(field, path)
		}
		if missing.collect(err) != nil {
			return nil, err
		}
	}
	if len(unknown) > 0 {
		return nil, fmt.Errorf("%s has no field %q", t.Name, slices.Min(slices.Collect(maps.Keys(unknown))))
	}
	return converted, missing.orNil()
}

// convertDefault converts a field's default. If there is none, or it is not of the field's type, the field is reported as missing.
func (c *avroConverter) convertDefault(field avroField, at string) (any, error) {
	if !c.spend(1 + len(at)/bytesPerStep) {
		return nil, errTooManySteps
	}
	if !field.hasDefault {
		return nil, missingFields{at}
	}
	defer func(before bool) { c.inDefault = before }(c.inDefault)
	c.inDefault = true
	v, _, err := c.convert(field.typ, field.defaultValue, at)
	if err != nil {
		return nil, missingFields{at + " (whose default is not of its type)"}
	}
	return v, nil
}

// isNamedBy reports whether {"NAME":VALUE} chooses this branch of a union.
func (t *avroType) isNamedBy(name string) bool {
	return strings.HasSuffix("."+t.Name, "."+name) || name == t.Kind+"."+t.logical
}

// convertUnion chooses a branch of a union for v. It prefers the branch that v names, as in {"NAME":VALUE}. Next comes the first
// branch that holds v exactly, and last the branch that rounds v least. A default takes the first branch that accepts it.
func (c *avroConverter) convertUnion(union *avroType, v any, at string) (chosen any, failure error) {
	var candidates []*avroType
	members, _ := v.(map[string]any)
	mayNameBranch := len(members) == 1 && !c.inDefault
	_, isString := v.(string)
	for _, t := range union.branches {
		for name, member := range members {
			if !mayNameBranch || !t.isNamedBy(name) {
				break
			}
			converted, _, err := c.convert(t, member, at)
			if err == nil {
				return map[string]any{t.tag: converted}, nil
			}
			failure = err
		}
		switch {
		case t.Kind == "null" && v == nil:
			return nil, nil
		case t.Kind == "string" && isString && !c.inDefault: // a JSON string is more likely a string than bytes or an enum symbol
			candidates = slices.Insert(candidates, 0, t)
		case t.Kind != "null":
			candidates = append(candidates, t)
		}
	}
	for _, t := range candidates {
		converted, rounded, err := c.convert(t, v, at)
		switch {
		case err != nil:
			if failure == nil {
				failure = err
			}
		case !rounded || c.inDefault:
			return map[string]any{t.tag: converted}, nil
		case chosen == nil || t.Kind == "double":
			chosen = map[string]any{t.tag: converted}
		}
	}
	if chosen != nil {
		return chosen, nil
	}
	if failure == nil {
		failure = fmt.Errorf("%s must be null", describePath(at))
	}
	return nil, failure
}

// convertScalar converts a value of a primitive, enum or fixed type. It is the inverse of avroType.appendJSON.
func (c *avroConverter) convertScalar(t *avroType, v any) (_ any, rounded bool, err error) {
	if t.logical != "" && !c.inDefault {
		if v, err = t.fromLogical(v); err != nil {
			return nil, false, err
		}
	}
	text, isText := v.(string)
	number, isNumber := v.(json.Number)
	_, isBool := v.(bool)
	c.stepsLeft -= (len(text) + len(number) + len(t.Symbols)) / bytesPerStep
	switch t.Kind {
	case "null", "boolean", "string":
		if (t.Kind == "null" && v == nil) || (t.Kind == "boolean" && isBool) || (t.Kind == "string" && isText) {
			return v, false, nil
		}
	case "enum":
		if i := slices.Index(t.Symbols, text); isText && i >= 0 {
			return symbolPrefix + strconv.Itoa(i), false, nil
		}
		return nil, false, fmt.Errorf("expected one of %s", strings.Join(t.Symbols[:min(len(t.Symbols), 20)], ", "))
	case "int", "long":
		if isNumber {
			v, err = integerOf(number, t.Kind)
			return v, false, err
		}
	case "float", "double":
		// A string is accepted for NaN and the infinities, which JSON lacks, and for any number in a default.
		x, err := strconv.ParseFloat(text, 64)
		isNumberText := err == nil && (c.inDefault || math.IsNaN(x) || math.IsInf(x, 0))
		if isNumber || isNumberText {
			return floatOf(cmp.Or(string(number), text), t.Kind)
		}
	case "bytes", "fixed":
		b, err := c.convertBytes(v)
		if err == nil && t.Kind == "fixed" && len(b) != t.Size {
			err = fmt.Errorf("expected %d bytes, got %d", t.Size, len(b))
		}
		return b, false, err
	}
	return nil, false, fmt.Errorf("it is not of the type %s", cmp.Or(t.logical, t.Name))
}

func integerOf(number json.Number, kind string) (any, error) {
	n, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil { // it may still be an integer, written as 1.0 or 1e3
		exact, err := exactNumber(number)
		if err != nil || !exact.IsInt() || !exact.Num().IsInt64() {
			return nil, fmt.Errorf("%.40s is not of the type %s", number, kind)
		}
		n = exact.Num().Int64()
	}
	if kind == "long" {
		return n, nil
	}
	if n != int64(int32(n)) {
		return nil, fmt.Errorf("%d is too large for an int", n)
	}
	return int32(n), nil
}

// floatOf parses a number as an Avro float or double, and reports whether that has rounded it.
func floatOf(text, kind string) (_ any, rounded bool, _ error) {
	bits := 64
	if kind == "float" {
		bits = 32
	}
	x, err := strconv.ParseFloat(text, bits)
	if err != nil {
		return nil, false, fmt.Errorf("%.40s is too large for a %s", text, kind)
	}
	if math.IsNaN(x) {
		x = math.Float64frombits(0x7ff8 << 48) // the NaN that Java and Python write; Go's has other bits
	}
	order, _ := compareNumbers(string(appendFloat(nil, x, bits)), text)
	if bits == 32 {
		return float32(x), order != 0, nil
	}
	return x, order != 0, nil
}

// convertBytes accepts a string, an object {"base64":"..."}, or the bytes that fromLogical has returned.
func (c *avroConverter) convertBytes(v any) ([]byte, error) {
	switch v := v.(type) {
	case []byte:
		return v, nil
	case map[string]any:
		if text, ok := v["base64"].(string); ok && len(v) == 1 {
			c.stepsLeft -= len(text) / bytesPerStep
			return base64.StdEncoding.DecodeString(text)
		}
	case string:
		if !c.inDefault {
			return []byte(v), nil
		}
		b := []byte{}
		for _, r := range v {
			if r > math.MaxUint8 {
				return nil, fmt.Errorf("%q is not a byte", r)
			}
			b = append(b, byte(r))
		}
		return b, nil
	}
	return nil, errors.New(`expected a string, or {"base64":"..."}`)
}
