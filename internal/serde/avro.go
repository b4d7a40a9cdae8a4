package serde

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/avro"
)

// An avroSchema is the codec of an Avro schema. The Avro library reads and writes the bytes by a simplified copy of the schema
// (see wireSchema), and root supplies the real names, the defaults and the logical types.
type avroSchema struct {
	root *avroType
	wire *avro.Schema
	// A decoded value takes at most about baseMemory bytes, plus memoryPerByte for each byte of input.
	baseMemory, memoryPerByte float64
	// valueMemoryMax is about the most that one value takes. It is 0 unless the input can repeat a value that takes no bytes.
	valueMemoryMax float64
}

// compileAvro compiles the last source. A source must come after the sources that it refers to.
func compileAvro(sources []source) (codec, error) {
	root, err := parseAvro(sources)
	if err != nil {
		return nil, err
	}
	return newAvroSchema(root)
}

func newAvroSchema(root *avroType) (_ *avroSchema, err error) {
	cost := avroCost{sizes: map[*avroType]avroSize{}, visiting: map[*avroType]bool{}, recursive: map[*avroType]bool{}}
	size := cost.measure(root)
	s := &avroSchema{root: root, baseMemory: size.memory, memoryPerByte: cost.memoryPerByte}
	if cost.hasEmptyItems {
		s.valueMemoryMax = recordMemory + float64(cost.nameBytesMax)
	}
	if s.baseMemory > outputMax {
		return nil, errors.New("its smallest value is too large to decode")
	}
	s.wire, err = root.parseWireSchema()
	return s, err
}

func (t *avroType) parseWireSchema() (*avro.Schema, error) {
	text, err := json.Marshal(t.wireSchema(map[*avroType]bool{}))
	if err != nil {
		return nil, err
	}
	return avro.Parse(string(text))
}

func (*avroSchema) format() Format { return Avro }

// An avroCost estimates the memory that decoding needs. Avro encodes a null or an empty record in zero bytes,
// so a small input can decode into many values. keeps I2
type avroCost struct {
	memoryPerByte float64 // the most memory that one byte of input can add, through a union, an array or a map
	hasEmptyItems bool    // the items of an array can take no bytes, so that the input's length does not bound them
	nameBytesMax  int     // of a field
	sizes         map[*avroType]avroSize
	visiting      map[*avroType]bool // the records that are being measured
	recursive     map[*avroType]bool // the records that contain themselves
}

// The memory of a decoded value, and of a record without its fields.
const valueMemory, recordMemory = 24, 8 * 24

// An avroSize describes the values of one type.
type avroSize struct {
	memory   float64 // of a decoded value, without the content of its unions, arrays and maps
	inputMin float64 // the fewest bytes that encode a value
}

// measure returns the size of a type, and raises c.memoryPerByte for the unions, arrays and maps in it.
func (c *avroCost) measure(t *avroType) avroSize {
	size := avroSize{memory: valueMemory, inputMin: 1}
	if known, ok := c.sizes[t]; ok {
		return known
	}
	if c.visiting[t] {
		c.recursive[t] = true
		return size
	}
	switch t.Kind {
	case "null":
		size.inputMin = 0
	case "enum":
		for _, symbol := range t.Symbols {
			size.memory = max(size.memory, float64(valueMemory+len(symbol)))
		}
	case "fixed":
		size.inputMin = float64(min(t.Size, 1))
	case "array":
		c.addElement(c.measure(t.item), 0)
	case "map":
		c.addElement(c.measure(t.item), 1)
	case "union":
		for _, branch := range t.branches {
			c.addElement(c.measure(branch), 1)
		}
	case "record":
		c.visiting[t] = true
		size = avroSize{memory: recordMemory}
		for _, f := range t.fields {
			s := c.measure(f.typ)
			size.memory = size.memory + s.memory + float64(len(f.name))
			size.inputMin += s.inputMin
			c.nameBytesMax = max(c.nameBytesMax, len(f.name))
		}
		if c.recursive[t] {
			c.addElement(size, 0)
		}
	}
	c.sizes[t] = size
	return size
}

// addElement accounts for a value that the input can repeat or choose. prefixBytes is the size of its map key or union index.
func (c *avroCost) addElement(s avroSize, prefixBytes float64) {
	if inputMin := s.inputMin + prefixBytes; inputMin > 0 {
		c.memoryPerByte = max(c.memoryPerByte, s.memory/inputMin)
	} else {
		c.hasEmptyItems = true
	}
}

// checkMemory refuses a payload whose decoded value would be too large. keeps I2
func (s *avroSchema) checkMemory(payload []byte) error {
	left := outputMax - s.baseMemory - s.memoryPerByte*float64(len(payload))
	if left < 0 {
		return errTooLarge
	}
	if s.valueMemoryMax == 0 {
		return nil
	}
	w := avroWalk{data: payload, valuesLeft: int(left / s.valueMemoryMax)}
	err := w.value(s.root, 0)
	if w.valuesLeft < 0 {
		return errTooLarge
	}
	return err
}

func (s *avroSchema) decode(payload []byte) (text []byte, message string, _ error) {
	if s.root.Kind == "bytes" { // Confluent's serializers write a top-level bytes value without its length
		return s.root.appendJSON(nil, payload), "", nil
	}
	if err := s.checkMemory(payload); err != nil {
		return nil, "", err
	}
	var v any
	rest, err := s.wire.Decode(payload, &v, avro.TaggedUnions())
	if err != nil {
		return nil, "", rootCause(err)
	}
	if len(rest) > 0 {
		return nil, "", fmt.Errorf("%d bytes are left after the value", len(rest))
	}
	return s.root.appendJSON(make([]byte, 0, 2*len(payload)+64), v), "", nil
}

// rootCause unwraps an error of the library. The wrappers hold a path of the wire schema's generated names, which mean nothing to users.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// appendJSON appends v as JSON. v is a value that the library has decoded by the type's wire schema.
func (t *avroType) appendJSON(dst []byte, v any) []byte {
	if t.logical != "" {
		if text, ok := t.appendLogical(dst, v); ok {
			return text
		}
	}
	switch v := v.(type) {
	case string:
		if t.Kind == "enum" {
			if i, err := strconv.Atoi(v[len(symbolPrefix):]); err == nil {
				v = t.Symbols[i]
			}
		}
		return appendString(dst, v)
	case bool:
		return strconv.AppendBool(dst, v)
	case int32:
		return strconv.AppendInt(dst, int64(v), 10)
	case int64:
		return strconv.AppendInt(dst, v, 10)
	case float32:
		return appendFloat(dst, float64(v), 32)
	case float64:
		return appendFloat(dst, v, 64)
	case []byte:
		return appendBytes(dst, v)
	case []any:
		dst = append(dst, '[')
		for _, item := range v {
			dst = t.item.appendJSON(appendComma(dst), item)
		}
		return append(dst, ']')
	case map[string]any:
		return t.appendObject(dst, v)
	}
	return append(dst, "null"...)
}

// appendObject appends a value that the library decodes as a Go map: a union, a record or an Avro map.
// A union is written without the name of its branch, a record in the order of its fields, and a map in the order of its keys.
func (t *avroType) appendObject(dst []byte, members map[string]any) []byte {
	for _, branch := range t.branches {
		if v, chosen := members[branch.tag]; chosen {
			return branch.appendJSON(dst, v)
		}
	}
	dst = append(dst, '{')
	for _, f := range t.fields {
		dst = f.typ.appendJSON(appendName(dst, f.name), members[f.tag])
	}
	if t.Kind == "map" {
		for _, key := range slices.Sorted(maps.Keys(members)) {
			dst = t.item.appendJSON(appendName(dst, key), members[key])
		}
	}
	return append(dst, '}')
}
