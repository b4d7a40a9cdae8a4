package serde

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/avro"
)

type avroSchema struct {
	*avro.Schema
	root    *avro.SchemaNode
	cost    avroCost
	scalars sync.Map // the *avro.Schema of each node without parts that was encoded
}

// compileAvro takes the references before the schemas that use them.
func compileAvro(sources []source) (codec, error) {
	var cache avro.SchemaCache
	s := &avroSchema{cost: avroCost{named: map[string]avroSize{}, rank: map[string]int{}, types: map[string]*avro.SchemaNode{}}}
	for _, src := range sources {
		var err error
		if s.Schema, err = cache.Parse(src.text); err != nil {
			return nil, err
		}
	}
	s.root = s.Root()
	if s.cost.root = s.cost.measure(s.root); s.cost.root.weight > outputMax {
		return nil, errors.New("its smallest value is too large to decode")
	}
	return s, nil
}

func (*avroSchema) format() Format { return Avro }

// An avroCost bounds what decoding builds. Avro needs no byte for a null or a record, so few bytes can stand for many values. keeps I2
type avroCost struct {
	root    avroSize
	perByte float64                     // the most that one byte of input can add, through a union, an array or a map
	named   map[string]avroSize         // by the last part of the name
	open    []string                    // the records that are being measured
	recurs  []string                    // those that contain themselves
	rank    map[string]int              // of each field name, by its first appearance
	types   map[string]*avro.SchemaNode // by the full name
}

// An avroSize is the memory of a type's value without the content of its unions, arrays and maps, and the least input that it takes.
type avroSize struct{ weight, bytes float64 }

func (c *avroCost) measure(n *avro.SchemaNode) avroSize {
	const valueWeight, emptyItemsMax = 24, 4096 // the library's limit for an array of items without bytes
	size, short := avroSize{valueWeight, 1}, func(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }
	holds := func(child *avro.SchemaNode, ownBytes float64) {
		if s := c.measure(child); s.bytes+ownBytes > 0 {
			c.perByte = max(c.perByte, s.weight/(s.bytes+ownBytes))
		} else {
			c.perByte = max(c.perByte, s.weight*emptyItemsMax)
		}
	}
	if name := typeName(n); name != n.Type {
		c.types[name] = n
	}
	switch n.Type {
	case "null":
		size.bytes = 0
	case "boolean", "int", "long", "float", "double", "string", "bytes":
	case "enum":
		for _, symbol := range n.Symbols {
			size.weight = max(size.weight, float64(valueWeight+len(symbol)))
		}
		c.define(short(n.Name), size)
	case "fixed":
		size.bytes = float64(min(n.Size, 1))
		c.define(short(n.Name), size)
	case "array":
		holds(n.Items, 0)
	case "map":
		holds(n.Values, 1)
	case "union":
		for i := range n.Branches {
			holds(&n.Branches[i], 1)
		}
	case "record", "error":
		size, c.open = avroSize{8 * valueWeight, 0}, append(c.open, short(n.Name))
		for i := range n.Fields {
			f := &n.Fields[i]
			if _, ranked := c.rank[f.Name]; !ranked {
				c.rank[f.Name] = len(c.rank)
			}
			s := c.measure(&f.Type)
			size = avroSize{size.weight + s.weight + float64(len(f.Name)), size.bytes + s.bytes}
		}
		if c.open = c.open[:len(c.open)-1]; slices.Contains(c.recurs, short(n.Name)) {
			c.perByte = max(c.perByte, size.weight*emptyItemsMax/max(1, size.bytes*emptyItemsMax))
		}
		c.define(short(n.Name), size)
	default:
		if known, ok := c.named[short(n.Type)]; ok {
			size = known
		} else if !slices.Contains(c.open, short(n.Type)) {
			size.weight = 2 * outputMax // it is defined later, so it may hide any size
		}
		if slices.Contains(c.open, short(n.Type)) {
			c.recurs = append(c.recurs, short(n.Type))
		}
	}
	return size
}

// define keeps the costlier of two types whose names end alike.
func (c *avroCost) define(name string, size avroSize) {
	if other, ok := c.named[name]; ok {
		size = avroSize{max(size.weight, other.weight), min(size.bytes, other.bytes)}
	}
	c.named[name] = size
}

func (s *avroSchema) decode(payload []byte) ([]byte, error) {
	if s.cost.root.weight+s.cost.perByte*float64(len(payload)) > outputMax {
		return nil, errTooLarge
	}
	var v any
	if rest, err := s.Decode(payload, &v); err != nil {
		return nil, err
	} else if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes are left after the value", len(rest))
	}
	return s.appendValue(make([]byte, 0, 2*len(payload)+64), v), nil
}

// appendValue writes times and decimals as people read them. Avro's own JSON has them as milliseconds and as bytes.
func (s *avroSchema) appendValue(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...)
	case string:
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
	case [16]byte:
		return fmt.Appendf(dst, `"%x-%x-%x-%x-%x"`, v[:4], v[4:6], v[6:8], v[8:10], v[10:])
	case time.Time:
		return append(v.AppendFormat(append(dst, '"'), time.RFC3339Nano), '"')
	case *big.Rat:
		const digitsMax = 400 // a scale costs one byte, and its digits many
		if v.Num().BitLen()+v.Denom().BitLen() > 8*digitsMax {
			return appendString(dst, "a decimal with too many digits to show")
		}
		digits, _ := v.FloatPrec()
		return append(dst, v.FloatString(digits)...)
	case []any:
		dst = append(dst, '[')
		for i, item := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = s.appendValue(dst, item)
		}
		return append(dst, ']')
	case map[string]any:
		return s.appendObject(dst, v)
	}
	return appendString(dst, fmt.Sprint(v))
}

// appendObject puts fields in the order of the schema, and a map's other keys after them.
func (s *avroSchema) appendObject(dst []byte, object map[string]any) []byte {
	type member struct {
		rank  int
		name  string
		value any
	}
	members := make([]member, 0, 16)
	for name, value := range object {
		rank, ranked := s.cost.rank[name]
		if !ranked {
			rank = len(s.cost.rank)
		}
		members = append(members, member{rank, name, value})
	}
	slices.SortFunc(members, func(a, b member) int {
		if a.rank != b.rank {
			return a.rank - b.rank
		}
		return strings.Compare(a.name, b.name)
	})
	dst = append(dst, '{')
	for i, m := range members {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = s.appendValue(append(appendString(dst, m.name), ':'), m.value)
	}
	return append(dst, '}')
}
