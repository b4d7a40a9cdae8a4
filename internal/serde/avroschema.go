package serde

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/protoschema"
)

// An avroType is a type of a schema, with its names resolved.
type avroType struct {
	kind string // a primitive type, record, enum, fixed, array, map or union
	name string // the full name of a named type, and otherwise its kind
	tag  string // its name in the wire schema

	logical          string // the logical type; "" if there is none, or it is invalid for the kind
	precision, scale int
	size             int
	symbols          []string
	fields           []avroField
	item             *avroType // of an array or a map
	branches         []*avroType
}

type avroField struct {
	name         string
	tag          string // its name in the wire schema
	typ          *avroType
	defaultValue any // not checked against the field's type
	hasDefault   bool
}

var avroPrimitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// An avroParser is as lenient as Java's parser in Confluent's deserializer, which turns off the checks of names and defaults.
// It accepts any name, any default, comments, and a type that is used before its definition. It ignores an invalid logical type.
type avroParser struct {
	named   map[string]*avroType
	defined int             // the number of named types so far
	forward []avroReference // resolved when all sources are parsed
}

// An avroReference is a use of a named type before its definition.
type avroReference struct {
	into            **avroType
	name, namespace string
}

// parseAvro returns the type of the last source.
func parseAvro(sources []source) (root *avroType, _ error) {
	p := avroParser{named: map[string]*avroType{}}
	types := make([]*avroType, len(sources))
	for i, s := range sources {
		document, err := parseJSON(standardJSON([]byte(s.text)))
		if err != nil {
			return nil, err
		}
		if err := p.parse(&types[i], document, ""); err != nil {
			return nil, err
		}
	}
	for _, r := range p.forward {
		*r.into = cmp.Or(p.named[fullName(r.name, r.namespace)], p.named[r.name])
		if *r.into == nil {
			return nil, fmt.Errorf("the type %q is not defined", r.name)
		}
	}
	return types[len(types)-1], nil
}

func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

// parse stores the type that node describes in *into. For a name that is not defined yet, parseAvro stores it later.
func (p *avroParser) parse(into **avroType, node any, namespace string) error {
	switch node := node.(type) {
	case string:
		if slices.Contains(avroPrimitives, node) {
			*into = &avroType{kind: node, name: node, tag: node}
			return nil
		}
		*into = p.named[fullName(node, namespace)]
		if *into == nil {
			p.forward = append(p.forward, avroReference{into, node, namespace})
		}
		return nil
	case []any:
		union := &avroType{kind: "union", name: "union", branches: make([]*avroType, len(node))}
		*into = union
		for i, branch := range node {
			if err := p.parse(&union.branches[i], branch, namespace); err != nil {
				return err
			}
		}
		return nil
	case map[string]any:
		return p.parseObject(into, node, namespace)
	}
	return fmt.Errorf("expected a type, got %v", node)
}

func (p *avroParser) parseObject(into **avroType, node map[string]any, namespace string) (err error) {
	kind, _ := node["type"].(string)
	t := &avroType{kind: kind, name: kind, tag: kind}
	switch {
	case kind == "array":
		err = p.parse(&t.item, node["items"], namespace)
	case kind == "map":
		err = p.parse(&t.item, node["values"], namespace)
	case slices.Contains([]string{"record", "error", "enum", "fixed"}, kind):
		err = p.define(t, node, namespace)
	case !slices.Contains(avroPrimitives, kind):
		return p.parse(into, node["type"], namespace)
	}
	*into = t
	t.readLogicalType(node)
	return err
}

// define parses a named type: a record, an enum or a fixed.
func (p *avroParser) define(t *avroType, node map[string]any, namespace string) error {
	name, ok := node["name"].(string)
	if !ok {
		return fmt.Errorf("a type of the kind %s has no name", t.kind)
	}
	if own, ok := node["namespace"].(string); ok {
		namespace = own
	}
	p.defined++
	t.name = fullName(name, namespace)
	t.tag = "T" + strconv.Itoa(p.defined)
	p.named[t.name] = t
	switch t.kind {
	case "fixed":
		if t.size, ok = intAttribute(node["size"]); !ok || t.size < 0 {
			return fmt.Errorf("%s has no valid size", t.name)
		}
	case "enum":
		symbols, _ := node["symbols"].([]any)
		for _, symbol := range symbols {
			t.symbols = append(t.symbols, fmt.Sprint(symbol))
		}
	default:
		t.kind = "record"
		return p.parseFields(t, node["fields"])
	}
	return nil
}

func (p *avroParser) parseFields(t *avroType, node any) error {
	fields, ok := node.([]any)
	if !ok {
		return fmt.Errorf("%s has no list of fields", t.name)
	}
	namespace := t.name[:max(0, strings.LastIndexByte(t.name, '.'))]
	t.fields = make([]avroField, len(fields))
	seen := map[string]bool{}
	for i, item := range fields {
		attributes, _ := item.(map[string]any)
		f := &t.fields[i]
		if f.name, ok = attributes["name"].(string); !ok || seen[f.name] {
			return fmt.Errorf("field %d of %s has no name of its own", i+1, t.name)
		}
		seen[f.name] = true
		f.tag = "f" + strconv.Itoa(i)
		f.defaultValue, f.hasDefault = attributes["default"]
		if err := p.parse(&f.typ, attributes["type"], namespace); err != nil {
			return err
		}
	}
	return nil
}

func intAttribute(v any) (int, bool) {
	text, _ := v.(json.Number)
	n, err := strconv.ParseInt(string(text), 10, 32)
	return int(n), err == nil
}

func (t *avroType) readLogicalType(node map[string]any) {
	logical, _ := node["logicalType"].(string)
	var valid bool
	switch logical {
	case "decimal":
		t.precision, _ = intAttribute(node["precision"])
		scaleIsInt := true
		if node["scale"] != nil {
			t.scale, scaleIsInt = intAttribute(node["scale"])
		}
		holdsPrecision := t.kind == "bytes" || (t.kind == "fixed" && float64(t.precision) <= math.Log10(2)*float64(8*t.size-1))
		validScale := scaleIsInt && t.scale >= 0 && t.scale <= t.precision
		valid = holdsPrecision && validScale && t.precision > 0
	case "big-decimal":
		valid = t.kind == "bytes"
	case "uuid":
		valid = t.kind == "fixed" && t.size == 16
	case "duration":
		valid = t.kind == "fixed" && t.size == 12
	default:
		valid = avroTimeTypes[logical].kind == t.kind
	}
	if valid {
		t.logical = logical
	}
}

// The wire schema names each enum symbol by symbolPrefix and the symbol's index.
const symbolPrefix = "s"

// wireSchema returns the simplified schema by which the library reads and writes. It has only what determines the bytes, and nothing
// that the library could refuse: its names are generated, and it has no defaults and no logical types.
func (t *avroType) wireSchema(written map[*avroType]bool, depth int) (_ any, err error) {
	if depth > protoschema.BracketsMax {
		return nil, errors.New("its types nest too deeply")
	}
	if written[t] {
		return t.tag, nil
	}
	schemaOf := func(part *avroType) (schema any) { // the first error stays in err
		if err == nil {
			schema, err = part.wireSchema(written, depth+1)
		}
		return schema
	}
	node := map[string]any{"type": t.kind}
	parts := []any{}
	if slices.Contains([]string{"record", "enum", "fixed"}, t.kind) {
		node["name"] = t.tag
		written[t] = true
	}
	switch t.kind {
	case "union":
		for _, branch := range t.branches {
			parts = append(parts, schemaOf(branch))
		}
		return parts, err
	case "record":
		for _, f := range t.fields {
			parts = append(parts, map[string]any{"name": f.tag, "type": schemaOf(f.typ)})
		}
		node["fields"] = parts
	case "enum":
		for i := range t.symbols {
			parts = append(parts, symbolPrefix+strconv.Itoa(i))
		}
		node["symbols"] = parts
	case "fixed":
		node["size"] = t.size
	case "array":
		node["items"] = schemaOf(t.item)
	case "map":
		node["values"] = schemaOf(t.item)
	default:
		return t.kind, nil
	}
	return node, err
}
