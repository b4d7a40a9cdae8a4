package jsonschema

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

// A sketch is a generated subschema. Its values are JSON texts, sketches, lists of sketches, or members.
type sketch map[string]any

// members are the argument of a keyword such as properties.
type members map[string]sketch

// A generator makes schemas and changes them. No schema has an address with a host, apart from the drafts' own.
type generator struct {
	*rand.Rand
	draft       string
	targets     []string // of $ref
	refersOften bool
}

var draftAddresses = map[string]string{
	"4": "http://json-schema.org/draft-04/schema#", "6": "http://json-schema.org/draft-06/schema#",
	"7": "http://json-schema.org/draft-07/schema#", "2019": "https://json-schema.org/draft/2019-09/schema",
	"2020": "https://json-schema.org/draft/2020-12/schema",
}

// keywordsOf lists the keywords that suit a type. One that is repeated is chosen more often.
var keywordsOf = map[string][]string{
	"null":    {"title"},
	"boolean": {"default", "description"},
	"string":  {"minLength", "maxLength", "pattern", "format", "enum", "const", "default"},
	"integer": {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "enum", "default"},
	"number":  {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "const"},
	"array": {
		"items", "items", "tuple", "tuple", "rest", "rest", "minItems", "maxItems", "uniqueItems", "contains", "minContains", "maxContains",
	},
	"object": {
		"properties", "required", "required", "additionalProperties", "additionalProperties", "additionalProperties", "patternProperties",
		"dependentRequired", "dependentSchemas", "minProperties", "maxProperties", "propertyNames", "unevaluatedProperties",
	},
	"": {"allOf", "anyOf", "oneOf", "oneOf", "not", "if", "then", "enum", "const", "default", "title", "x-note", "type", "$ref"},
}

var typeNames = []string{"null", "boolean", "string", "string", "integer", "number", "array", "array", "object", "object", "object"}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) isLate() bool { return strings.HasPrefix(g.draft, "20") }

func (g *generator) name() string { return pick(g, "a", "b", "c", "d", "s_1", "n_1", "id") }

// some returns a JSON array of up to three different values.
func (g *generator) some(values ...string) string {
	g.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	return "[" + strings.Join(values[:1+g.IntN(3)], ",") + "]"
}

func (g *generator) names() string { return g.some(`"a"`, `"b"`, `"c"`, `"d"`, `"s_1"`) }

func (g *generator) schema(depth int) sketch {
	s := sketch{}
	switch roll := g.IntN(20); {
	case roll == 0:
		return pick(g, sketch{}, sketch{"": "true"}, sketch{"": "false"})
	case len(g.targets) > 0 && (roll <= 3 || (g.refersOften && g.oneIn(2))):
		g.set(s, "$ref", depth)
		return s
	case roll <= 7 && depth > 0:
		g.set(s, pick(g, keywordsOf[""]...), depth)
		return s
	}
	name := pick(g, typeNames...)
	if depth <= 0 {
		name = pick(g, typeNames[:6]...)
	}
	if g.oneIn(8) {
		s["type"] = fmt.Sprintf(`[%q,%q]`, name, pick(g, "null", "null", "string", "integer"))
	} else if !g.oneIn(12) {
		s["type"] = `"` + name + `"`
	}
	if name == "object" && !g.oneIn(6) {
		g.set(s, "properties", depth)
	}
	for range g.IntN(3) {
		g.set(s, g.keywordFor(s), depth)
	}
	return s
}

func (g *generator) object(depth int) sketch {
	s := sketch{"type": `"object"`}
	g.set(s, "properties", depth)
	g.set(s, g.keywordFor(s), 1)
	return s
}

func (g *generator) keywordFor(s sketch) string {
	name := pick(g, "", pick(g, typeNames...))
	if declared, ok := s["type"].(string); ok && !g.oneIn(10) {
		name = strings.Split(declared, `"`)[1]
	}
	return pick(g, keywordsOf[name]...)
}

func (g *generator) list(depth int) (list []sketch) {
	for range 1 + g.IntN(3) {
		list = append(list, g.schema(depth-1))
	}
	return list
}

// set gives a keyword a new argument, in the spelling of the draft.
func (g *generator) set(s sketch, keyword string, depth int) {
	spelling := func(early, late string) string {
		if g.isLate() {
			return late
		}
		return early
	}
	others := func() sketch {
		return pick(g, sketch{"": "false"}, sketch{"": "false"}, sketch{"": "true"}, g.schema(depth-1))
	}
	switch keyword {
	case "type":
		s[keyword] = pick(g, `"`+pick(g, typeNames...)+`"`, g.some(`"null"`, `"string"`, `"integer"`, `"number"`, `"object"`))
	case "$ref":
		if len(g.targets) > 0 {
			s[keyword] = `"` + pick(g, g.targets...) + `"`
		}
	case "exclusiveMinimum", "exclusiveMaximum", "minimum", "maximum":
		s[keyword] = pick(g, "-1", "0", "1.0", "1", "2.50", "1e2")
		if g.draft == "4" && keyword[0] == 'e' {
			s[keyword] = pick(g, "true", "false")
		}
	case "multipleOf":
		s[keyword] = pick(g, "1", "2", "3", "4", "6", "2.0", "2.5", "0.5")
	case "pattern":
		s[keyword] = pick(g, `"^a"`, `"[0-9]+"`, `"^\\d{2,}(?!x)"`)
	case "format":
		s[keyword] = pick(g, `"date-time"`, `"email"`)
	case "title", "description":
		s[keyword] = pick(g, `"A"`, `"\u00e9\/\n\u001f"`, `"<😀>"`)
	case "enum":
		s[keyword] = g.some(`"a"`, `"b"`, `1`, pick(g, `"c"`, `null`, `1.0`, `{"a":[1]}`))
	case "const", "default", "x-note":
		s[keyword] = pick(g, `"a"`, `"b"`, `1`, `1.0`, `null`, `{"b":1e-7,"a":[-0.0]}`)
	case "uniqueItems":
		s[keyword] = pick(g, "true", "false")
	case "required":
		s[keyword] = g.names()
	case "properties":
		properties := members{}
		for _, property := range g.list(depth) {
			properties[g.name()] = property
		}
		s[keyword] = properties
	case "patternProperties":
		s[keyword] = members{pick(g, "^s_", "^[ab]$"): g.schema(depth - 1), pick(g, "^n_", "^(?!s)._"): g.schema(depth - 1)}
	case "dependentRequired":
		s[spelling("dependencies", keyword)] = fmt.Sprintf(`{%q:%s}`, pick(g, "a", "a", "b"), g.names())
	case "dependentSchemas":
		s[spelling("dependencies", keyword)] = members{pick(g, "a", "b"): g.schema(depth - 1)}
	case "additionalProperties", "unevaluatedProperties":
		s[keyword] = others()
	case "tuple":
		s[spelling("items", "prefixItems")] = g.list(depth)
	case "rest":
		s[spelling("additionalItems", "items")] = others()
	case "allOf", "anyOf", "oneOf":
		s[keyword] = g.list(depth)
	case "items", "contains", "propertyNames", "not", "if", "then":
		s[keyword] = g.schema(depth - 1)
	default:
		s[keyword] = fmt.Sprint(g.IntN(4))
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// subschemas lists a sketch and all that are inside it.
func subschemas(v any) (all []sketch) {
	switch v := v.(type) {
	case sketch:
		all = append(all, v)
		for _, keyword := range sortedKeys(v) {
			all = append(all, subschemas(v[keyword])...)
		}
	case members:
		for _, name := range sortedKeys(v) {
			all = append(all, subschemas(v[name])...)
		}
	case []sketch:
		for _, s := range v {
			all = append(all, subschemas(s)...)
		}
	}
	return all
}

// change makes one change to a subschema, and names it.
func (g *generator) change(s sketch) string {
	keyword := pick(g, append(sortedKeys(s), "type")...)
	if _, isBoolean := s[""]; isBoolean || g.oneIn(15) {
		clear(s)
		maps.Copy(s, g.schema(1))
		return "replace"
	}
	switch g.IntN(10) {
	case 0:
		wrapped, combination := maps.Clone(s), pick(g, "allOf", "anyOf", "oneOf")
		clear(s)
		s[combination] = append(g.list(1)[1:], wrapped)
		return "wrap in " + combination
	case 1:
		delete(s, keyword)
		return "remove " + keyword
	case 2, 3, 4:
		keyword = g.keywordFor(s)
		g.set(s, keyword, 1)
		return "set " + keyword
	}
	if _, ok := s["properties"]; ok && g.oneIn(2) {
		keyword = "properties"
	}
	switch argument := s[keyword].(type) {
	case members:
		name := g.name()
		if keyword == "patternProperties" {
			name = "^c"
		}
		argument[name] = g.schema(g.IntN(2))
		if g.oneIn(3) {
			g.set(argument[name], "default", 0)
		}
		if g.oneIn(3) {
			s["required"] = `["` + name + `"]`
		}
		return "add to " + keyword
	case []sketch:
		s[keyword] = slices.Insert(argument, pick(g, len(argument), g.IntN(len(argument))), g.schema(g.IntN(2)))
		return "insert into " + keyword
	}
	if keyword == "dependencies" {
		keyword = "dependentRequired"
	}
	g.set(s, keyword, 1)
	return "change " + keyword
}

// print writes members in a random order.
func (g *generator) print(v any) string {
	var parts []string
	switch v := v.(type) {
	case []sketch:
		for _, s := range v {
			parts = append(parts, g.print(s))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case members:
		for _, name := range sortedKeys(v) {
			parts = append(parts, fmt.Sprintf("%q:%s", name, g.print(v[name])))
		}
	case sketch:
		if literal, isBoolean := v[""]; isBoolean {
			return fmt.Sprint(literal)
		}
		for _, keyword := range sortedKeys(v) {
			parts = append(parts, fmt.Sprintf("%q:%s", keyword, g.print(v[keyword])))
		}
	default:
		return fmt.Sprint(v)
	}
	g.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return "{" + strings.Join(parts, ",") + "}"
}

// document prints a sketch with its draft and its definitions. Two calls give members the same order, so that records compress well.
func (g *generator) document(s sketch, definitions members) string {
	whole := maps.Clone(s)
	if g.draft != "" {
		whole["$schema"] = `"` + draftAddresses[g.draft] + `"`
	}
	if len(definitions) > 0 {
		whole["$defs"] = definitions
	}
	printer := generator{Rand: rand.New(rand.NewPCG(uint64(len(g.targets)), 0))}
	return printer.print(whole)
}

func (g *generator) pair() schemajudge.Pair {
	drafts := []string{"", "", "4", "6", "7", "7", "2019", "2020", "2020"}
	g.draft, g.targets, g.refersOften = pick(g, drafts...), nil, g.oneIn(6)
	var referenced, referencedPart sketch
	if g.oneIn(5) {
		referenced, referencedPart = g.schema(1), g.schema(1)
		delete(referenced, "")
		g.targets = []string{"other.json", "other.json#/$defs/part"}
	}
	definitions := members{}
	if g.refersOften || g.oneIn(5) {
		g.targets = append(g.targets, "#", "#/$defs/x", "#/$defs/y")
		definitions = members{"x": g.object(2), "y": pick(g, g.object(1), g.schema(1))}
	}
	root := pick(g, g.schema, g.object)(1 + g.IntN(3))
	version := func() schemajudge.Version {
		v := schemajudge.Version{Text: g.document(root, definitions)}
		if referenced != nil {
			v.References = []schema.Source{{Name: "other.json", Text: g.document(referenced, members{"part": referencedPart})}}
		}
		return v
	}
	p := schemajudge.Pair{Earlier: version()}
	var changes []string
	for range pick(g, 1, 1, 1, 2, 3) {
		candidates := slices.Concat([]sketch{root}, subschemas(root), subschemas(definitions))
		if referenced != nil && g.oneIn(3) {
			candidates, g.targets = subschemas([]sketch{referenced, referencedPart}), nil
		}
		changes = append(changes, g.change(pick(g, candidates...)))
	}
	if g.oneIn(12) {
		g.draft = pick(g, drafts...)
		changes = append(changes, "change the draft")
	}
	p.Name, p.New = strings.Join(changes, ", "), version()
	return p
}

func generatePairs(seed uint64, count int) (pairs []schemajudge.Pair) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	for len(pairs) < count {
		if p := g.pair(); fmt.Sprint(p.Earlier) != fmt.Sprint(p.New) {
			pairs = append(pairs, p)
		}
	}
	return pairs
}
