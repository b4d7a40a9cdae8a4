package avroschema

import (
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A Type is a type of a schema, with its names resolved. Types form a cycle where a record contains itself. They are immutable.
type Type struct {
	Kind     string // a primitive type, record, enum, fixed, array, map or union
	Name     string // the full name of a named type, and otherwise its Kind
	Size     int    // of a fixed
	Symbols  []string
	Fields   []Field
	Item     *Type // of an array or a map
	Branches []*Type

	node    *orderedjson.Value // the JSON object that defines the type, or nil
	aliases []string           // full names
	index   map[string]int     // the position of each field or symbol
	// opened and closed are the times of the parser's clock at which the definition of a named type begins and ends.
	opened, closed int
}

// A Field is a field of a record.
type Field struct {
	Name    string
	Type    *Type
	Default *orderedjson.Value // nil if there is none. Only Validate checks it against the Type

	node     *orderedjson.Value
	aliases  []string
	order    string // empty for ascending
	parsedAt int    // by the parser's clock
}

// Aliases returns the other full names of a named type.
func (t *Type) Aliases() []string { return t.aliases }

// Aliases returns the field's other names.
func (f *Field) Aliases() []string { return f.aliases }

// IsNamed reports whether the type is a record, an enum or a fixed.
func (t *Type) IsNamed() bool { return t.Kind == "record" || t.Kind == "enum" || t.Kind == "fixed" }

// hasDefaultSymbol reports whether an enum has a symbol that it reads in place of those that it lacks.
func (t *Type) hasDefaultSymbol() bool {
	return t.Kind == "enum" && t.node.Get("default").Kind() == orderedjson.String
}

// The attributes that Avro defines. All others are properties.
var (
	typeAttributes  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"}
	enumAttributes  = slices.Concat(typeAttributes, []string{"default"})
	fieldAttributes = []string{"type", "name", "doc", "aliases", "default", "order"}
)

// properties returns an object of the type's properties, or nil if it has none.
func (t *Type) properties() *orderedjson.Value {
	if t.Kind == "enum" {
		return membersExcept(t.node, enumAttributes)
	}
	return membersExcept(t.node, typeAttributes)
}

func (f *Field) properties() *orderedjson.Value { return membersExcept(f.node, fieldAttributes) }

func membersExcept(node *orderedjson.Value, names []string) (rest *orderedjson.Value) {
	for _, name := range node.Names() {
		if slices.Contains(names, name) {
			continue
		}
		if rest == nil {
			rest = orderedjson.NewObject()
		}
		rest.Set(name, node.Get(name))
	}
	return rest
}

// primitives has the primitive types without properties, which all schemas share.
var primitives = func() map[string]*Type {
	types := map[string]*Type{}
	for _, kind := range []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"} {
		types[kind] = &Type{Kind: kind, Name: kind}
	}
	return types
}()

// splitName splits a full name at its last dot.
func splitName(full string) (namespace, short string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}

func shortName(full string) string {
	_, short := splitName(full)
	return short
}

// nameIn returns the shortest name that stands for a full name in a namespace.
func nameIn(namespace, full string) string {
	own, short := splitName(full)
	isKind := primitives[short] != nil || slices.Contains([]string{"record", "enum", "fixed", "array", "map", "union"}, short)
	if own == namespace && !isKind {
		return short
	}
	return full
}
