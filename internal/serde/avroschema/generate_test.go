package avroschema

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

// A node is a type or a field of a generated schema. It shares no code with the parser.
type node struct {
	kind            string // as in Type, or "field", or "use" for the use of a named type
	name, namespace string
	symbols         []string
	parts           []*node           // the fields, the branches, or the one type of an array, a map or a field
	target          *node             // of a use
	extra           map[string]string // further members, as JSON
}

type generator struct {
	*rand.Rand
	names      int
	nodes      []*node
	references []*node
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) name(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

func (g *generator) add(kind string, parts ...*node) *node {
	n := &node{kind: kind, parts: parts, extra: map[string]string{}}
	g.nodes = append(g.nodes, n)
	return n
}

// find returns a node of one of the kinds, or nil.
func (g *generator) find(kinds ...string) *node {
	found := slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return !slices.Contains(kinds, n.kind) })
	if len(found) == 0 {
		return nil
	}
	return pick(g, found...)
}

var (
	primitiveKinds = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}
	namedKinds     = []string{"record", "enum", "fixed"}
	logicalTypes   = []string{"date", "decimal", "uuid", "timestamp-millis", "time-micros", "duration", "unknown"}
	someValues     = []string{`1`, `-2.50`, `1e3`, `12345678901`, `"x"`, `"é\n\u00ff/<"`, `null`, `true`, `[]`, `{}`, `[{"z":1,"a":0.5}]`}
)

func (g *generator) newType(depth int, namespace string) *node {
	switch choice := g.IntN(16); {
	case choice < 2 && depth > 0:
		return g.newNamed("record", depth, namespace)
	case choice < 5 && depth > 0:
		union := g.add("union")
		if !g.oneIn(3) {
			union.parts = append(union.parts, g.add("null"))
		}
		for range 1 + g.IntN(3) {
			g.addBranch(union, depth, namespace)
		}
		return union
	case choice < 7 && depth > 0:
		return g.decorate(g.add(pick(g, "array", "map"), g.newType(depth-1, namespace)))
	case choice == 7 || choice == 8:
		return g.newNamed(pick(g, "enum", "enum", "fixed"), depth, namespace)
	case choice == 9 || choice == 10:
		if target := g.find(namedKinds...); target != nil {
			use := g.add("use")
			use.target = target
			return use
		}
	}
	n := g.decorate(g.add(pick(g, primitiveKinds...)))
	if g.oneIn(6) {
		g.setLogicalType(n)
	}
	return n
}

func (g *generator) setLogicalType(n *node) {
	if n.extra["logicalType"] = quote(pick(g, logicalTypes...)); g.oneIn(2) {
		n.extra["precision"], n.extra["scale"] = fmt.Sprint(1+g.IntN(9)), fmt.Sprint(g.IntN(4))
	}
}

func (g *generator) addBranch(union *node, depth int, namespace string) {
	before := len(g.nodes)
	branch := g.newType(depth, namespace)
	isSame := func(n *node) bool { return n.resolved().identity() == branch.resolved().identity() }
	if isInvalid := branch.kind == "union" || slices.ContainsFunc(union.parts, isSame); isInvalid && !g.oneIn(100) {
		g.nodes = g.nodes[:before]
		return
	}
	union.parts = append(union.parts, branch)
}

func (g *generator) newNamed(kind string, depth int, namespace string) *node {
	if g.oneIn(4) {
		namespace = pick(g, "a", "a", "a.b", "a.b", "c", "c", "")
	}
	n := g.decorate(g.add(kind))
	n.name, n.namespace = g.name("T"), namespace
	switch kind {
	case "record":
		for range g.IntN(5) {
			n.parts = append(n.parts, g.newField(depth-1, namespace))
		}
	case "enum":
		if n.symbols = []string{"C", "A", "B"}[:1+g.IntN(3)]; g.oneIn(3) {
			n.extra["default"] = `"C"`
		}
	case "fixed":
		n.extra["size"] = pick(g, "2", "12", "16")
	}
	return n
}

func (g *generator) newField(depth int, namespace string) *node {
	f := g.decorate(g.add("field", g.newType(depth, namespace)))
	if f.name = g.name("f"); g.oneIn(2) {
		g.setDefault(f)
	}
	if g.oneIn(10) {
		f.extra["order"] = pick(g, `"ascending"`, `"descending"`, `"IGNORE"`)
	}
	return f
}

// decorate may add members that do not change the data.
func (g *generator) decorate(n *node) *node {
	if g.oneIn(8) {
		n.extra["doc"] = pick(g, `"text"`, `""`, `"a \"b\"\t\u20ac\u0001"`)
	}
	for g.oneIn(8) {
		n.extra[pick(g, "z", "connect.name", "Tag", "avro.java.string")] = pick(g, someValues...)
	}
	if g.oneIn(12) {
		n.extra["aliases"] = pick(g, `["old"]`, `["z","a.Y","b"]`, `["c.X","X"]`, `[]`)
	}
	return n
}

func (g *generator) setDefault(f *node) {
	delete(f.extra, "default")
	if value := g.value(f.parts[0], 3); value != "" {
		f.extra["default"] = value
	}
}

// value returns a value of a type, or nothing if it finds none.
func (g *generator) value(n *node, depth int) string {
	if depth == 0 || (n.kind == "use" && n.target.kind == "record" && !g.oneIn(10)) {
		return ""
	}
	switch n = n.resolved(); n.kind {
	case "union":
		if len(n.parts) == 0 {
			return ""
		}
		return g.value(pick(g, n.parts[0], n.parts[0], n.parts[0], pick(g, n.parts...)), depth)
	case "array":
		return "[" + g.value(n.parts[0], depth-1) + "]"
	case "map":
		if v := g.value(n.parts[0], depth-1); v != "" {
			return `{"z":` + v + `,"a":` + v + "}"
		}
		return "{}"
	case "record":
		members := map[string]string{}
		for _, f := range n.parts {
			if members[f.name] = g.value(f.parts[0], depth-1); members[f.name] == "" {
				return ""
			}
		}
		return g.object(members)
	}
	return pick(g, map[string][]string{
		"null": {"null"}, "boolean": {"true", "false"}, "int": {"0", "-7"}, "long": {"1", "9007199254740993"},
		"float": {"0", "1.10", "0.123456789", "1e-5"}, "double": {"2", "0.1", "1.5e10", "-0.0"},
		"bytes": {`""`, `"\u00ff\u0000"`}, "string": {`""`, `"é😀"`}, "enum": {`"C"`}, "fixed": {`"ab"`},
	}[n.kind]...)
}

func (n *node) resolved() *node {
	if n.kind == "use" {
		return n.target
	}
	return n
}

// identity is the full name of a named type, and otherwise the kind.
func (n *node) identity() string {
	if n.name == "" {
		return n.kind
	}
	return strings.TrimPrefix(n.namespace+"."+n.name, ".")
}

func quote(v any) string { return string(must.Get(json.Marshal(v))) }

// object prints the members in a random order.
func (g *generator) object(members map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		parts = append(parts, quote(name)+":"+members[name])
	}
	g.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return "{" + strings.Join(parts, pick(g, ",", ",", ",\n ")) + "}"
}

// print chooses among the ways to write a node. It defines a named type at its first use, and now and then only at the second.
func (g *generator) print(n *node, namespace string, defined map[*node]bool) string {
	isForward := n.kind == "use" && g.oneIn(10)
	n = n.resolved()
	members := maps.Clone(n.extra)
	members["type"] = quote(n.kind)
	if slices.Contains(namedKinds, n.kind) {
		name := n.identity()
		if n.namespace == namespace && g.oneIn(2) {
			name = n.name
		}
		if defined[n] || isForward {
			return quote(name)
		}
		defined[n] = true
		if members["name"] = quote(name); n.namespace == "" || g.oneIn(2) {
			members["name"], members["namespace"] = quote(n.name), quote(n.namespace)
		}
		namespace = n.namespace
	}
	var parts []string
	for _, part := range n.parts {
		parts = append(parts, g.print(part, namespace, defined))
	}
	switch n.kind {
	case "union":
		return "[" + strings.Join(parts, ",") + "]"
	case "record":
		members["fields"] = "[" + strings.Join(parts, ",") + "]"
	case "field":
		members["name"], members["type"] = quote(n.name), parts[0]
	case "enum":
		members["symbols"] = quote(n.symbols)
	case "array":
		members["items"] = parts[0]
	case "map":
		members["values"] = parts[0]
	}
	if len(members) == 1 && !g.oneIn(8) {
		return members["type"]
	}
	return g.object(members)
}

func (g *generator) version(root *node) (v schemajudge.Version) {
	defined := map[*node]bool{}
	for _, n := range g.references {
		v.References = append(v.References, schema.Source{Name: n.identity(), Text: g.print(n, "", defined)})
	}
	v.Text = g.print(root, "", defined)
	return v
}

// generatePairs returns schemas, each with a version that differs by one to three changes.
func generatePairs(seed uint64, count int) (pairs []schemajudge.Pair) {
	for i := range count {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(i)))}
		namespace := pick(g, "", "a", "a", "a.b")
		for g.oneIn(4) {
			g.references = append(g.references, g.newNamed(pick(g, "record", "record", "enum", "fixed"), 2, namespace))
		}
		var root *node
		if g.oneIn(6) {
			root = g.newType(2, namespace)
		} else {
			root = g.newNamed("record", 3, namespace)
		}
		for _, n := range g.references {
			if root.kind == "record" {
				f := g.add("field", n)
				f.name = g.name("f")
				root.parts = append(root.parts, f)
			}
		}
		pair := schemajudge.Pair{Name: fmt.Sprintf("%d/%d", seed, i), Earlier: g.version(root)}
		for left := pick(g, 1, 1, 2, 3); left > 0; {
			c := pick(g, changes...)
			if n := g.find(c.kinds...); n != nil {
				c.apply(g, n)
				pair.Name += ", " + c.name
				left--
			}
		}
		pair.New = g.version(root)
		pairs = append(pairs, pair)
	}
	return pairs
}
