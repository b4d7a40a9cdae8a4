package jsonschema

import (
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
	r, start, err := newResolver(root, references, draft2020)
	l := &loader{resolver: r, digests: digests{}, patterns: map[string]*pattern{}, targets: map[*orderedjson.Value]*node{}, err: err}
	if declared := start.member("$schema"); declared.json != nil {
		l.expect(declared, aString)
	}
	n := &node{}
	if start.draft == draft2020 { // the earlier drafts have a second copy for a $ref to the root
		l.targets[root] = n
	}
	*n = *l.schema(start)
	for i, bytes := 0, 0; i < len(l.pending) && l.err == nil; i++ {
		target := l.pending[i]
		if bytes += len(target.json.Append(nil)); bytes > TargetBytesMax {
			l.fail(target.errorf("the targets of $ref have more than %d bytes together", TargetBytesMax))
		}
		*l.targets[target.json] = *l.schema(target)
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
		l.fail(at.errorf("the schema has more than %d subschemas", SubschemasMax))
	}
	l.expect(at, aSchema)
	if l.err != nil {
		return &node{}
	}
	if at.json.Kind() == orderedjson.Bool {
		return &node{kind: kind(at.json.Text()), identity: l.digests.of(at.json)}
	}
	at, err := at.entered()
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
	if at.json.Get("type") != nil && !onlyRefers {
		var typed *node
		typed, implied = l.types(at, implied)
		parts = append(parts, typed)
	}
	for _, k := range implied {
		parts = append(parts, l.part(at, k))
	}
	return parts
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
	return &node{
		kind: reference, target: l.targets[target.json], identity: l.digests.of(at.json.Get(keyword)), endsRecursion: at.draft == draft2020,
	}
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
