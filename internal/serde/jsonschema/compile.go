package jsonschema

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/patterns"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A compiler builds the rules of one schema. What is wrong with a subschema stays in its rule, and matters only if a record reaches it.
type compiler struct {
	resolver  *resolver
	edition   edition
	rules     map[*orderedjson.Value]*rule
	pending   []location // a queue keeps a long chain of $ref off the stack
	resources map[string]*resource
	isDynamic bool
	set       *patterns.Set
	patterns  map[string]*patterns.Pattern
}

// compile also returns the names of the properties that the schema declares anywhere.
func compile(r *resolver, root location) (_ *rule, declared map[string]bool) {
	c := &compiler{
		resolver: r, edition: editionOf(root.json), set: new(patterns.Set),
		rules: map[*orderedjson.Value]*rule{}, resources: map[string]*resource{}, patterns: map[string]*patterns.Pattern{},
	}
	compiled := c.rule(root)
	for len(c.pending) > 0 {
		next := c.pending[0]
		c.pending = c.pending[1:]
		c.fill(c.rules[next.json], next)
		if len(c.pending) == 0 && c.isDynamic {
			c.addDynamicAnchors()
		}
	}
	declared = map[string]bool{}
	for _, each := range c.rules {
		if each.object != nil {
			for name := range each.object.properties {
				declared[name] = true
			}
		}
	}
	return compiled, declared
}

// rule returns one that is filled later, or nil if the subschema is absent.
func (c *compiler) rule(s location) *rule {
	if s.json != nil && c.rules[s.json] == nil {
		c.rules[s.json] = &rule{json: s.json, kinds: allKinds}
		c.pending = append(c.pending, s)
	}
	return c.rules[s.json]
}

func (c *compiler) list(s location) (all []*rule) {
	for i := range s.json.Items() {
		all = append(all, c.rule(s.item(i)))
	}
	return all
}

func (c *compiler) resource(base string) *resource {
	if c.resources[base] == nil {
		c.resources[base] = &resource{}
	}
	return c.resources[base]
}

func (c *compiler) pattern(source string) *patterns.Pattern {
	if c.patterns[source] == nil {
		c.patterns[source] = c.set.Add(source)
	}
	return c.patterns[source]
}

// agreed returns the argument of a keyword. Its json is nil if the subschema lacks the keyword, or if that is disputed.
func (c *compiler) agreed(s location, name string) location {
	if s.json.Get(name) == nil || !c.edition.agreesOn(s, name) {
		return location{}
	}
	return s.member(name)
}

func (c *compiler) fill(r *rule, s location) {
	if s.json.Kind() == orderedjson.Bool && s.json.Text() == "false" {
		r.kinds = 0
	}
	if s, r.err = s.entered(); r.err != nil {
		return
	}
	r.resource = c.resource(s.base)
	var constrained kindSet // by keywords for one kind
	for _, name := range s.json.Names() {
		if kinds := constraints[name]; !c.edition.agreesOn(s, name) {
			r.disputed |= kinds
		} else if kinds != allKinds {
			constrained |= kinds
		}
	}
	c.types(r, s)
	c.choices(r, s)
	if constrained&kindBit(orderedjson.Number) != 0 {
		r.number = c.number(s)
	}
	if constrained&kindBit(orderedjson.String) != 0 {
		r.text = &textRule{length: c.countRange(s, "Length")}
		if source := c.agreed(s, "pattern").json; source != nil {
			r.text.pattern = c.pattern(source.Text())
		}
	}
	if constrained&kindBit(orderedjson.Array) != 0 {
		r.array = c.array(s)
	}
	if constrained&kindBit(orderedjson.Object) != 0 {
		r.object = c.object(s)
	}
	r.inPlace, r.err = c.inPlace(s)
}

var kindOfTypeName = map[string]orderedjson.Kind{
	"null": orderedjson.Null, "boolean": orderedjson.Bool, "integer": orderedjson.Number, "number": orderedjson.Number,
	"string": orderedjson.String, "array": orderedjson.Array, "object": orderedjson.Object,
}

func (c *compiler) types(r *rule, s location) {
	types := c.agreed(s, "type").json
	if types == nil {
		return
	}
	r.kinds, r.isInteger, r.isNullable = 0, true, s.json.Get("nullable").Text() == "true"
	for _, name := range append([]*orderedjson.Value{types}, types.Items()...) {
		if kind, known := kindOfTypeName[name.Text()]; known {
			r.kinds |= kindBit(kind)
		}
		r.isInteger = r.isInteger && name.Text() != "number"
	}
}

func (c *compiler) choices(r *rule, s location) {
	if allowed := c.agreed(s, "enum").json; allowed != nil {
		r.choices = append(r.choices, newChoice("enum", allowed.Items()...))
	}
	if allowed := c.agreed(s, "const").json; allowed != nil {
		r.choices = append(r.choices, newChoice("const", allowed))
	}
}

func newChoice(keyword string, allowed ...*orderedjson.Value) *choice {
	ch := &choice{keyword: keyword, texts: map[string]bool{}, numbers: map[float64][]decimal{}, others: map[string]bool{}}
	var tape jsontape.Tape
	for _, v := range allowed {
		switch {
		case v.Kind() == orderedjson.String:
			ch.texts[v.Text()] = true
		case v.Kind() == orderedjson.Number:
			n := literalOf(v)
			ch.numbers[n.rounded] = append(ch.numbers[n.rounded], n.exact)
		case tape.Parse(v.Append(nil)) == nil:
			ch.others[string(appendIdentity(nil, &tape, jsontape.Root))] = true
		}
	}
	return ch
}

func literalOf(v *orderedjson.Value) literal {
	return literal{exact: parseDecimal(v.Text()), rounded: roundNumber([]byte(v.Text()))}
}

// countRange reads a pair of keywords. suffix is the end of their names.
func (c *compiler) countRange(s location, suffix string) countRange {
	r := countRange{0, math.Inf(1)}
	if least, ok := floatOf(c.agreed(s, "min"+suffix).json); ok {
		r.least = least
	}
	if most, ok := floatOf(c.agreed(s, "max"+suffix).json); ok {
		r.most = most
	}
	return r
}

// numberBounds lists the keywords that bound a number, each with the sign of the comparison that it refuses.
var numberBounds = []struct {
	inclusive, exclusive string
	beyond               int
}{{"minimum", "exclusiveMinimum", -1}, {"maximum", "exclusiveMaximum", 1}}

func (c *compiler) number(s location) *numberRule {
	r := &numberRule{}
	for _, b := range numberBounds {
		inclusive, exclusive := s.json.Get(b.inclusive), s.json.Get(b.exclusive)
		if inclusive.Kind() == orderedjson.Number {
			r.limits = append(r.limits, limit{literalOf(inclusive), b.inclusive, b.beyond, false})
		}
		if exclusive.Text() == "true" { // in draft 4
			exclusive = inclusive
		}
		if exclusive.Kind() == orderedjson.Number {
			r.limits = append(r.limits, limit{literalOf(exclusive), b.exclusive, b.beyond, true})
		}
	}
	if divisor := s.json.Get(multipleOf); divisor.Kind() == orderedjson.Number {
		r.divisor = new(literalOf(divisor))
	}
	return r
}

func (c *compiler) array(s location) *arrayRule {
	r := &arrayRule{
		length: c.countRange(s, "Items"), isUnique: s.json.Get("uniqueItems").Text() == "true",
		contains: c.rule(c.agreed(s, "contains")), contained: c.countRange(s, "Contains"),
	}
	if least, ok := floatOf(s.json.Get("minContains")); !ok || least > 0 {
		r.contained.least = max(r.contained.least, 1)
	}
	switch items, prefix := s.member("items"), c.agreed(s, "prefixItems"); {
	case items.json.Kind() == orderedjson.Array: // before draft 2020-12
		r.tuple, r.others = c.list(items), c.rule(s.member("additionalItems"))
	case prefix.json != nil:
		r.tuple, r.others = c.list(prefix), c.rule(items)
	default: // the dialects disagree about the items of a disputed tuple
		r.tuple, r.others = make([]*rule, len(s.json.Get("prefixItems").Items())), c.rule(items)
	}
	return r
}

func (c *compiler) object(s location) *objectRule {
	r := requiring(s.json.Get("required"))
	r.size = c.countRange(s, "Properties")
	r.others, r.names = c.rule(s.member("additionalProperties")), c.rule(c.agreed(s, "propertyNames"))
	properties, byPattern := s.member("properties"), s.member("patternProperties")
	for _, name := range properties.json.Names() {
		r.properties[name] = property{c.rule(properties.member(name)), r.properties[name].isRequired}
	}
	for _, source := range byPattern.json.Names() {
		r.patterns = append(r.patterns, patternRule{c.pattern(source), c.rule(byPattern.member(source))})
	}
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		all := c.agreed(s, keyword)
		for _, name := range all.json.Names() {
			if r.dependents == nil {
				r.dependents = map[string][]*rule{}
			}
			r.dependents[name] = append(r.dependents[name], c.dependent(all.member(name)))
		}
	}
	return r
}

// dependent compiles a schema, or a list of required names.
func (c *compiler) dependent(s location) *rule {
	if s.json.Kind() != orderedjson.Array {
		return c.rule(s)
	}
	written := orderedjson.NewObject()
	written.Set("required", s.json)
	return &rule{json: written, kinds: allKinds, object: requiring(s.json)}
}

func requiring(names *orderedjson.Value) *objectRule {
	r := &objectRule{size: countRange{0, math.Inf(1)}, properties: map[string]property{}}
	for _, name := range names.Items() {
		r.properties[name.Text()] = property{isRequired: true}
	}
	r.required = len(r.properties)
	return r
}

// inPlace returns nil if the subschema has no such keyword.
func (c *compiler) inPlace(s location) (*inPlaceRule, error) {
	r := &inPlaceRule{
		allOf: c.list(c.agreed(s, "allOf")), anyOf: c.list(c.agreed(s, "anyOf")), oneOf: c.list(c.agreed(s, "oneOf")),
		not: c.rule(c.agreed(s, "not")), condition: c.rule(c.agreed(s, "if")),
		unevaluatedItems: c.rule(c.agreed(s, "unevaluatedItems")), unevaluatedProperties: c.rule(c.agreed(s, "unevaluatedProperties")),
	}
	if r.condition != nil {
		r.then, r.otherwise = c.rule(s.member("then")), c.rule(s.member("else"))
	}
	for _, keyword := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		ref := c.agreed(s, keyword).json
		if ref == nil {
			continue
		}
		target, err := c.resolver.resolve(s, ref.Text())
		if err != nil {
			return nil, s.errorf("%s %w", keyword, err)
		}
		anchor := fragmentOf(ref.Text())
		isDynamic := keyword != "$ref" && declaresDynamicAnchor(target, anchor)
		r.references, c.isDynamic = append(r.references, ruleReference{c.rule(target), isDynamic, anchor}), c.isDynamic || isDynamic
	}
	hasLists := len(r.references) > 0 || len(slices.Concat(r.allOf, r.anyOf, r.oneOf)) > 0
	if !hasLists && cmp.Or(r.not, r.condition, r.unevaluatedItems, r.unevaluatedProperties) == nil {
		return nil, nil
	}
	return r, nil
}

func declaresDynamicAnchor(l location, anchor string) bool {
	if anchor == "" {
		return l.json.Get("$recursiveAnchor").Text() == "true"
	}
	return l.json.Get("$dynamicAnchor").Text() == anchor
}

// addDynamicAnchors compiles all subschemas to which a dynamic reference can lead.
func (c *compiler) addDynamicAnchors() {
	for address, l := range c.resolver.known {
		base, anchor, hasAnchor := strings.Cut(address, "#")
		if !hasAnchor || !declaresDynamicAnchor(l, anchor) {
			continue
		}
		r := c.resource(base)
		if r.dynamicAnchors == nil {
			r.dynamicAnchors = map[string]*rule{}
		}
		r.dynamicAnchors[anchor] = c.rule(l)
	}
}
