package jsonschema

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// A loader builds the nodes of one schema. After an error, its methods return empty nodes.
type loader struct {
	resolver *resolver
	digests  digests
	patterns map[string]*pattern
	targets  map[*orderedjson.Value]*node
	pending  []location // targets that are still to be loaded. A queue keeps a long chain of $ref off the stack
	count    int
	err      error // the first
}

func load(root *orderedjson.Value, references []schema.Source) (*node, error) {
	r, start, err := newResolver(root, references)
	l := &loader{resolver: r, digests: digests{}, patterns: map[string]*pattern{}, targets: map[*orderedjson.Value]*node{}, err: err}
	if declared := start.member("$schema"); declared.json != nil {
		l.expect(declared, aString)
	}
	n := l.schema(start)
	for i := 0; i < len(l.pending); i++ {
		*l.targets[l.pending[i].json] = *l.schema(l.pending[i])
	}
	return n, l.err
}

func (l *loader) fail(err error) {
	if l.err == nil {
		l.err = err
	}
}

func (l *loader) expect(at location, s shape) {
	if l.err == nil && !s.fits(at.json) {
		l.err = at.errorf("expected %s, found %s", s.name, shortened(at.json.String()))
	}
}

// schema loads a subschema.
func (l *loader) schema(at location) *node {
	if l.count++; l.count > SubschemasMax {
		l.fail(fmt.Errorf("the schema has more than %d subschemas", SubschemasMax))
	}
	l.expect(at, aSchema)
	if l.err != nil {
		return &node{}
	}
	if at.json.Kind() == orderedjson.Bool {
		return &node{kind: kind(at.json.Text()), identity: l.digests.of(at.json)}
	}
	at, _, err := at.entered()
	l.fail(err)
	n := &node{kind: anything}
	if parts := l.parts(at); len(parts) == 1 {
		n = parts[0]
	} else if len(parts) > 1 {
		n = &node{kind: allOf, parts: parts, isImplied: true, identity: l.digests.of(at.json)}
	}
	n.identity = l.digests.extend(n.identity, at, "")
	if n.kind == array && at.draft < draft2020 {
		n.loadContains(at)
	}
	l.checkUncompared(at)
	defaultKind := at.json.Get("default").Kind()
	ignoresDefault := n.kind == reference || (at.draft == draft2020 && defaultKind == orderedjson.Null)
	n.hasDefault = defaultKind != orderedjson.Absent && !ignoresDefault
	return n
}

// parts returns a node for each thing that a subschema checks.
func (l *loader) parts(at location) (parts []*node) {
	onlyRefers := at.json.Get("$ref") != nil && at.draft < draft2020 // the earlier drafts ignore what stands beside a $ref
	var implied []kind
	for name, argument := range at.json.Members() {
		k, isKnown := keywordsByDraft[at.draft][name]
		if !isKnown || (onlyRefers && (k.implies != "" || name == "type")) {
			continue
		}
		l.expect(at.member(name), k.shape)
		saysNothing := at.draft == draft2020 && (name == "properties" || name == "patternProperties") && len(argument.Names()) == 0
		switch {
		case name == "$ref" || name == "$dynamicRef":
			parts = append(parts, l.reference(at, name))
		case k.implies != "" && !saysNothing && !slices.Contains(implied, k.implies):
			implied = append(implied, k.implies)
		}
	}
	if types := at.member("type"); types.json != nil && !onlyRefers {
		typed := l.types(at, types)
		parts = append(parts, typed)
		for _, part := range append([]*node{typed}, typed.parts...) {
			implied = slices.DeleteFunc(implied, func(k kind) bool { return k == part.kind && !part.isCombination() })
		}
	}
	for _, k := range implied {
		parts = append(parts, l.part(at, k))
	}
	return parts
}

// types loads the argument of the keyword type.
func (l *loader) types(at, types location) *node {
	if types.json.Kind() != orderedjson.Array {
		return l.typed(at, types)
	}
	n := &node{kind: anyOf, isSingle: len(types.json.Items()) == 1, identity: l.digests.of(types.json)}
	var names []string
	for i, name := range types.json.Items() {
		if l.err == nil && !slices.Contains(names, name.Text()) {
			part := l.typed(at, types.item(i))
			names, n.parts, n.identity = append(names, name.Text()), append(n.parts, part), joined(n.identity, part.identity)
		}
	}
	return n
}

func (l *loader) typed(at, name location) *node {
	switch k := kind(name.json.Text()); k {
	case null, boolean, number, text, array, object:
		return l.part(at, k)
	case "integer":
		n := l.part(at, number)
		n.isInteger, n.identity = true, joined(n.identity, digestOf("integer"))
		return n
	}
	l.fail(name.errorf("%s is not null, boolean, integer, number, string, array or object", shortened(name.json.String())))
	return &node{}
}

// part loads the keywords of a subschema that belong to one kind.
func (l *loader) part(at location, k kind) *node {
	n := &node{kind: k, keywords: at.json, identity: l.digests.extend(digestOf(string(k)), at, k)}
	n.loadBounds(at)
	switch argument := at.member(string(k)); k {
	case text:
		if source := at.member("pattern"); source.json != nil {
			l.pattern(source, source.json.Text())
		}
	case number:
		if divisor, ok := n.bounds[multipleOf]; ok && divisor == 0 && at.draft < draft2020 {
			l.fail(at.member(multipleOf).errorf("it must not be 0"))
		}
	case array:
		l.array(at, n)
	case object:
		l.object(at, n)
	case enum:
		for _, value := range argument.json.Items() {
			n.values = append(n.values, l.digests.of(value))
		}
	case constant:
		n.values = []digest{l.digests.of(argument.json)}
	case negation:
		n.target = l.schema(argument)
	case allOf, anyOf, oneOf:
		var parts []*node
		for _, part := range l.list(argument) {
			if part.isImplied && at.draft == draft2020 { // as in Confluent's registry, even in an anyOf or a oneOf
				parts = append(parts, part.parts...)
			} else {
				parts = append(parts, part)
			}
		}
		n.setParts(parts)
	}
	return n
}

// reference returns a node whose target is loaded later.
func (l *loader) reference(at location, keyword string) *node {
	if l.err != nil {
		return &node{}
	}
	target, err := l.resolver.resolve(at, at.json.Get(keyword).Text())
	if err != nil {
		l.fail(at.errorf("%s %w", keyword, err))
		return &node{}
	}
	if l.targets[target.json] == nil {
		l.targets[target.json] = &node{}
		l.pending = append(l.pending, target)
	}
	return &node{kind: reference, target: l.targets[target.json], identity: l.digests.of(at.json.Get(keyword))}
}

// checkUncompared loads the subschemas that no comparison looks at, for their errors.
func (l *loader) checkUncompared(at location) {
	if at.json.Get("$ref") != nil && at.draft < draft2020 {
		return
	}
	for _, name := range []string{"if", "then", "else", "contains", "propertyNames", "unevaluatedItems", "unevaluatedProperties"} {
		_, isKnown := keywordsByDraft[at.draft][name]
		followsIf := at.draft == draft2020 && at.json.Get("if") != nil && (name == "then" || name == "else")
		if at.json.Get(name) != nil && (isKnown || followsIf) {
			l.schema(at.member(name))
		}
	}
	if at.draft == draft2020 {
		l.named(at.member("$defs"))
		l.named(at.member("definitions"))
	}
}

func (l *loader) array(at location, n *node) {
	items := at.member("items")
	switch {
	case at.draft < draft2020:
		n.closed, n.others = l.others(at.member("additionalItems"))
		if n.tuple = l.list(items); aSchema.fits(items.json) {
			n.items = l.schema(items)
		}
	case len(at.json.Get("prefixItems").Items()) > 0:
		n.tuple = l.list(at.member("prefixItems"))
		n.closed, n.others = l.others(items)
	default:
		n.closed, n.items = l.others(items)
	}
}

func (l *loader) object(at location, n *node) {
	n.closed, n.others = l.others(at.member("additionalProperties"))
	m := &objectKeywords{properties: l.named(at.member("properties")), required: map[string]bool{}}
	n.members = m
	for _, name := range at.json.Get("required").Items() {
		m.required[name.Text()] = true
	}
	patterns := at.member("patternProperties")
	for _, source := range patterns.json.Names() {
		m.patterns = append(m.patterns, patternProperty{l.pattern(patterns, source), l.schema(patterns.member(source))})
	}
	dependencies := at.member("dependencies")
	if at.draft == draft2020 {
		dependencies = at.member("dependentRequired")
		m.dependentSchemas = l.named(at.member("dependentSchemas"))
	}
	for name, dependency := range dependencies.json.Members() {
		if at.draft < draft2020 && dependency.Kind() != orderedjson.Array {
			m.dependentSchemas.add(name, l.schema(dependencies.member(name)))
			continue
		}
		l.expect(dependencies.member(name), aNameList)
		var needed []string
		for _, item := range dependency.Items() {
			needed = append(needed, item.Text())
		}
		if len(needed) > 0 {
			m.dependentNames.add(name, needed)
		}
	}
}

// others loads what an object or an array says about the properties or items that it does not list.
func (l *loader) others(at location) (closed bool, _ *node) {
	if at.json.Kind() == orderedjson.Object {
		return false, l.schema(at)
	}
	return at.json.Text() == "false", nil
}

func (l *loader) list(at location) (nodes []*node) {
	for i := range at.json.Items() {
		nodes = append(nodes, l.schema(at.item(i)))
	}
	return nodes
}

func (l *loader) named(at location) (nodes named[*node]) {
	for _, name := range at.json.Names() {
		nodes.add(name, l.schema(at.member(name)))
	}
	return nodes
}

func (l *loader) pattern(at location, source string) *pattern {
	if l.patterns[source] == nil && l.err == nil {
		p, err := compilePattern(source)
		if err != nil {
			l.fail(at.errorf("%w", err))
		}
		l.patterns[source] = p
	}
	return l.patterns[source]
}
