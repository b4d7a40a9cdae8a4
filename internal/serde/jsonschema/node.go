package jsonschema

import (
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A kind says which one thing a node checks. Those of the types and of the combinations are spelt as in a schema.
type kind string

const (
	anything    kind = "true"
	nothing     kind = "false"
	null        kind = "null"
	boolean     kind = "boolean"
	number      kind = "number"
	text        kind = "string"
	array       kind = "array"
	object      kind = "object"
	enum        kind = "enum"
	constant    kind = "const"
	allOf       kind = "allOf"
	anyOf       kind = "anyOf"
	oneOf       kind = "oneOf"
	negation    kind = "not"
	conditional kind = "if"
	reference   kind = "$ref"
)

// A node is a subschema. One that checks several things, such as a type and an enum, is an allOf of a node for each.
// A list of types is an anyOf. Nodes are immutable once they are loaded.
type node struct {
	kind          kind
	keywords      *orderedjson.Value // the subschema's JSON
	identity      digest             // equal for nodes that are written alike
	hasDefault    bool
	endsRecursion bool               // a recursion ends where it meets this reference again, and not already at its target
	bounds        map[string]float64 // by keyword, such as minLength

	target    *node           // of a reference or a negation
	parts     []*node         // of a combination, without repetitions
	isSingle  bool            // a combination lists exactly one part
	isImplied bool            // an allOf stands for several keywords side by side
	values    []digest        // of an enum or a constant
	isInteger bool            // of a number
	items     *node           // of an array: the schema of all items, or nil
	tuple     []*node         // of an array: the schemas of its first items
	closed    bool            // an object allows no other properties, or an array no items after its tuple
	others    *node           // the schema of those, or nil
	members   *objectKeywords // of an object
}

// objectKeywords are what only an object's node has.
type objectKeywords struct {
	properties       named[*node]
	patterns         []patternProperty
	required         map[string]bool
	dependentNames   named[[]string]
	dependentSchemas named[*node]
	steps            int // what it costs to look up each of the names above
}

type patternProperty struct {
	pattern *pattern
	schema  *node
}

// named is a map that remembers the order of its names, so that findings have the order of the schema.
type named[T any] struct {
	names  []string
	byName map[string]T
}

func (n *named[T]) add(name string, value T) {
	if n.byName == nil {
		n.byName = map[string]T{}
	}
	n.names = append(n.names, name)
	n.byName[name] = value
}

// setParts gives a combination its parts.
func (n *node) setParts(parts []*node) {
	n.isSingle = len(parts) == 1
	seen := map[digest]bool{}
	for _, part := range parts {
		if !seen[part.identity] {
			seen[part.identity] = true
			n.parts = append(n.parts, part)
		}
	}
}

func (n *node) isCombination() bool { return n.kind == allOf || n.kind == anyOf || n.kind == oneOf }

// followed returns the target of a reference, and any other node itself. Like Confluent's registry, it follows only one.
func (n *node) followed() *node {
	if n.kind == reference {
		return n.target
	}
	return n
}
