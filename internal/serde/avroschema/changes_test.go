package avroschema

import "slices"

// A change alters a generated node of one of some kinds.
type change struct {
	name  string
	kinds []string
	apply func(g *generator, n *node)
}

var (
	fieldKind = []string{"field"}
	holders   = []string{"field", "array", "map"}
	lists     = []string{"record", "union"}
)

var changes = []change{
	{"add a field", []string{"record"}, func(g *generator, n *node) {
		n.parts = slices.Insert(n.parts, g.IntN(len(n.parts)+1), g.newField(1, n.namespace))
	}},
	{"add a branch", []string{"union"}, func(g *generator, n *node) { g.addBranch(n, 1, "a") }},
	{"remove a part", lists, func(g *generator, n *node) {
		if i := g.IntN(max(len(n.parts), 1)); len(n.parts) > 0 {
			n.parts = slices.Delete(n.parts, i, i+1)
		}
	}},
	{"reverse the parts", lists, func(_ *generator, n *node) { slices.Reverse(n.parts) }},
	{"rename", append([]string{"field"}, namedKinds...), func(g *generator, n *node) { n.name = g.name("new") }},
	{"rename with an alias", append([]string{"field"}, namedKinds...), func(g *generator, n *node) {
		n.extra["aliases"] = quote([]string{"other", pick(g, n.name, n.identity())})
		n.name = g.name("new")
	}},
	{"move to a namespace", namedKinds, func(g *generator, n *node) {
		if g.oneIn(2) {
			n.extra["aliases"] = quote([]string{pick(g, n.name, n.identity())})
			n.name = g.name("new")
		}
		n.namespace = pick(g, "a", "d", "")
	}},
	{"take another's name", namedKinds, func(g *generator, n *node) { n.name, n.namespace = g.find(namedKinds...).name, "e" }},
	{"alias another field", fieldKind, func(g *generator, n *node) { n.extra["aliases"] = quote([]string{g.find("field").name}) }},
	{"set a default", fieldKind, (*generator).setDefault},
	{"set any default", fieldKind, func(g *generator, n *node) { n.extra["default"] = pick(g, someValues...) }},
	{"remove a default", []string{"field", "enum"}, func(_ *generator, n *node) { delete(n.extra, "default") }},
	{"change a primitive", primitiveKinds, func(g *generator, n *node) { n.kind = pick(g, primitiveKinds...) }},
	{"change a number", primitiveKinds[2:6], func(g *generator, n *node) { n.kind = pick(g, primitiveKinds[2:6]...) }},
	{"change a text", primitiveKinds[6:], func(g *generator, n *node) { n.kind = pick(g, primitiveKinds[6:]...) }},
	{"replace a type", holders, func(g *generator, n *node) { n.replaceType(g.newType(1, "a")) }},
	{"make optional", holders, func(g *generator, n *node) {
		if n.parts[0].kind != "union" {
			n.replaceType(g.add("union", g.add("null"), n.parts[0]))
		}
	}},
	{"unwrap", holders, func(g *generator, n *node) {
		if inner := n.parts[0]; inner.kind != "record" && len(inner.parts) > 0 {
			n.replaceType(pick(g, inner.parts...))
		}
	}},
	{"swap array and map", []string{"array", "map"}, func(g *generator, n *node) { n.kind = pick(g, "array", "map") }},
	{"change the symbols", []string{"enum"}, func(g *generator, n *node) {
		if n.symbols = pick(g, []string{"C"}, []string{"A", "C", "D"}, []string{"B", "A", "C"}); g.oneIn(3) {
			n.extra["default"] = `"C"`
		}
	}},
	{"change a size", []string{"fixed"}, func(g *generator, n *node) { n.extra["size"] = pick(g, "1", "16") }},
	{"set a logical type", append([]string{"fixed"}, primitiveKinds...), (*generator).setLogicalType},
	{"decorate", slices.Concat(holders, namedKinds, primitiveKinds, []string{"union"}), func(g *generator, n *node) { g.decorate(n) }},
}

func (n *node) replaceType(t *node) {
	n.parts[0] = t
	delete(n.extra, "default")
}
