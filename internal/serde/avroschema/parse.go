package avroschema

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// A parser turns the JSON of a schema and its references into Types. It fails only if a type has no meaning. keeps I6
type parser struct {
	// bareNameFirst prefers a complete type without a namespace to an incomplete one in the current namespace, as Java does.
	// The specification and other libraries prefer the current namespace.
	bareNameFirst bool

	named      map[string]*Type // the first definition of each name, once it is complete
	redefined  []*Type          // the later ones
	forward    []forwardUse     // resolved when all sources are parsed
	clock      int              // ticks at the beginning and the end of each definition
	namesBytes int
	at         place

	// These are about the current source alone, since a reference was judged when it was registered.
	defined     []*Type
	usesForward map[string]bool // the names of the types that contain a forwardUse
	flaw        error
}

// A forwardUse is a use of a named type before its definition is complete.
type forwardUse struct {
	into       **Type
	name, full string
	at         place
}

// A place is a named type or one of its fields. It is empty outside all named types.
type place struct{ typ, field string }

func (at place) errorf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	switch {
	case at.field != "":
		return fmt.Errorf("field %.200q of %.200q: %w", at.field, at.typ, err)
	case at.typ != "":
		return fmt.Errorf("type %.200q: %w", at.typ, err)
	}
	return err
}

// note keeps the first reason for Validate to refuse the schema.
func (p *parser) note(format string, args ...any) {
	if p.flaw == nil {
		p.flaw = p.at.errorf(format, args...)
	}
}

// parseSources returns the top-level type of each reference, followed by that of the text.
func (p *parser) parseSources(text string, references []schema.Source) ([]*Type, error) {
	p.named = map[string]*Type{}
	types := make([]*Type, len(references)+1)
	for i, reference := range references {
		if err := p.parseText(&types[i], reference.Text); err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", reference.Name, err)
		}
	}
	usesInReferences := len(p.forward)
	if err := p.parseText(&types[len(references)], text); err != nil {
		return nil, err
	}
	for i, use := range p.forward {
		p.at = use.at
		*use.into = cmp.Or(p.named[use.full], p.named[strings.TrimPrefix(use.name, ".")])
		if *use.into == nil {
			return nil, p.at.errorf("the type %.200q is not defined: define it, or add a reference to its schema "+
				"(Undefined schema: %.200s)", use.full, use.full) // the words of Avro's Java library, which users search for
		}
		if p.named[use.full] == nil && i >= usesInReferences {
			p.note("the type %.200q is not defined: give %.200q a namespace, and use its full name", use.full, (*use.into).Name)
		}
	}
	return types, nil
}

func (p *parser) parseText(into **Type, text string) error {
	p.defined, p.usesForward, p.flaw = nil, map[string]bool{}, nil
	node, err := parseJSON(trimEnd(text))
	if err != nil {
		return err
	}
	return p.parse(into, node, "")
}

func parseJSON(text string) (*orderedjson.Value, error) {
	return orderedjson.Parse(text, orderedjson.Options{Comments: true})
}

// trimEnd drops white space and control characters.
func trimEnd(text string) string {
	return strings.TrimRightFunc(text, func(r rune) bool { return r <= ' ' })
}

// parse stores the type that node describes in *into. For a forwardUse, parseSources stores it later.
func (p *parser) parse(into **Type, node *orderedjson.Value, namespace string) error {
	switch node.Kind() {
	case orderedjson.String:
		return p.use(into, node.Text(), namespace)
	case orderedjson.Array:
		return p.parseUnion(into, node.Items(), namespace)
	case orderedjson.Object:
		return p.parseObject(into, node, namespace)
	}
	return p.at.errorf("expected a type, got %s", node.Kind())
}

func (p *parser) use(into **Type, name, namespace string) error {
	if *into = primitives[name]; *into != nil {
		return nil
	}
	full, err := p.fullName(name, namespace)
	if *into = p.named[full]; *into == nil && p.bareNameFirst {
		*into = p.named[name]
	}
	if *into == nil {
		p.forward = append(p.forward, forwardUse{into, name, full, p.at})
	}
	return err
}

func (p *parser) fullName(name, namespace string) (string, error) {
	if namespace != "" && !strings.Contains(name, ".") {
		name = namespace + "." + name
	}
	if p.namesBytes += len(name); p.namesBytes > NamesBytesMax {
		return "", p.at.errorf("the full names of the types take more than %d MiB: shorten the namespaces", NamesBytesMax>>20)
	}
	return name, nil
}

func (p *parser) parseUnion(into **Type, branches []*orderedjson.Value, namespace string) error {
	union := &Type{Kind: "union", Name: "union", Branches: make([]*Type, len(branches))}
	*into = union
	seen := map[string]bool{}
	for i, node := range branches {
		if err := p.parse(&union.Branches[i], node, namespace); err != nil {
			return err
		}
		var name string
		if branch := union.Branches[i]; branch == nil {
			name = p.forward[len(p.forward)-1].full
		} else if name = branch.Name; branch.Kind == "union" {
			p.note("a union is directly inside another: merge the two")
		}
		if seen[name] {
			p.note("a union has the type %.200q twice", name)
		}
		seen[name] = true
	}
	return nil
}

func (p *parser) parseObject(into **Type, node *orderedjson.Value, namespace string) (err error) {
	kind, isText := textOf(node, "type")
	if !isText {
		p.note(`expected the name of a type in "type", got %s`, node.Get("type").Kind())
		return p.parse(into, node.Get("type"), namespace)
	}
	t := &Type{Kind: kind, Name: kind, node: node}
	switch kind {
	case "array", "map":
		item := node.Get(itemAttribute(kind))
		if item == nil {
			return p.at.errorf("the %s has no %q", kind, itemAttribute(kind))
		}
		err = p.parse(&t.Item, item, namespace)
	case "record", "error":
		t.Kind = "record"
		err = p.define(t, namespace, p.parseFields)
	case "enum":
		err = p.define(t, namespace, p.parseSymbols)
	case "fixed":
		err = p.define(t, namespace, p.parseSize)
	default:
		if primitives[kind] == nil {
			return p.use(into, kind, namespace)
		}
	}
	if t.Kind == "record" || t.Kind == "array" || t.Kind == "map" {
		p.checkProperties(t)
	}
	*into = t
	return err
}

func itemAttribute(kind string) string {
	if kind == "map" {
		return "values"
	}
	return "items"
}

func textOf(node *orderedjson.Value, name string) (_ string, ok bool) {
	member := node.Get(name)
	return member.Text(), member.Kind() == orderedjson.String
}

// define parses a named type. parseBody parses what is particular to its kind.
func (p *parser) define(t *Type, namespace string, parseBody func(*Type) error) (err error) {
	name, ok := textOf(t.node, "name")
	if !ok {
		return p.at.errorf(`the %s has no "name"`, t.Kind)
	}
	if own, ok := textOf(t.node, "namespace"); ok {
		namespace = own
	}
	if t.Name, err = p.fullName(name, namespace); err != nil {
		return err
	}
	if namespace, name = splitName(t.Name); namespace == "" {
		t.Name = name
	}
	defer func(outer place) { p.at = outer }(p.at)
	p.at = place{typ: t.Name}
	p.checkTypeName(t.Name)
	for _, alias := range p.parseAliases(t.node) {
		own, short := splitName(alias)
		p.checkName("alias", short)
		// Even ".A" is in the type's namespace: it is printed as "A", and keeps that meaning. keeps I2
		if alias, err = p.fullName(short, cmp.Or(own, namespace)); err != nil {
			return err
		}
		t.aliases = append(t.aliases, alias)
	}
	t.aliases = distinct(t.aliases)

	p.clock++
	t.opened = p.clock
	usesBefore := len(p.forward)
	if err := parseBody(t); err != nil {
		return err
	}
	p.clock++
	t.closed = p.clock
	p.defined = append(p.defined, t)
	if len(p.forward) > usesBefore {
		p.usesForward[t.Name] = true
	}
	if p.named[t.Name] == nil {
		p.named[t.Name] = t
		return nil
	}
	p.redefined = append(p.redefined, t)
	if p.usesForward[t.Name] { // Java compares the definitions before it resolves their names
		p.at = place{typ: t.Name}
		p.note("the type is defined twice: use only its name the second time")
	}
	return nil
}

func (p *parser) parseAliases(node *orderedjson.Value) (aliases []string) {
	list := node.Get("aliases")
	if list != nil && list.Kind() != orderedjson.Array {
		p.note(`expected an array in "aliases", got %s`, list.Kind())
	}
	for _, alias := range list.Items() {
		if alias.Kind() != orderedjson.String {
			p.note("expected a string as an alias, got %s", alias.Kind())
		}
		aliases = append(aliases, alias.Text())
	}
	return distinct(aliases)
}

// distinct keeps the first of equal names.
func distinct(names []string) (kept []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name] = true
			kept = append(kept, name)
		}
	}
	return kept
}

func (p *parser) parseSize(t *Type) error {
	const javaArrayMax = math.MaxInt32 - 8
	if t.Size = intOf(t.node.Get("size")); t.Size < 0 {
		return p.at.errorf(`expected an integer from 0 to %d in "size"`, javaArrayMax)
	}
	if t.Size > javaArrayMax {
		p.note("the size is more than %d", javaArrayMax)
	}
	return nil
}

func (p *parser) parseSymbols(t *Type) error {
	symbols := t.node.Get("symbols")
	if symbols.Kind() != orderedjson.Array {
		p.note(`expected an array in "symbols", got %s`, symbols.Kind())
	}
	t.index = make(map[string]int, len(symbols.Items()))
	for i, node := range symbols.Items() {
		symbol := node.Text()
		if node.Kind() != orderedjson.String {
			p.note("expected a string as a symbol, got %s", node.Kind())
		}
		p.checkName("symbol", symbol)
		if _, exists := t.index[symbol]; exists {
			p.note("the symbol %.200q appears twice", symbol)
		}
		t.index[symbol] = i
		t.Symbols = append(t.Symbols, symbol)
	}
	symbol, hasDefault := textOf(t.node, "default")
	if _, exists := t.index[symbol]; hasDefault && !exists {
		p.note("the default %.200q is not one of the symbols", symbol)
	}
	return nil
}

func (p *parser) parseFields(t *Type) error {
	fields := t.node.Get("fields")
	if fields.Kind() != orderedjson.Array {
		return p.at.errorf(`expected an array in "fields", got %s`, fields.Kind())
	}
	namespace, _ := splitName(t.Name)
	t.Fields = make([]Field, len(fields.Items()))
	t.index = make(map[string]int, len(t.Fields))
	for i, node := range fields.Items() {
		name, ok := textOf(node, "name")
		if !ok {
			return place{typ: t.Name}.errorf(`field %d has no "name"`, i+1)
		}
		p.at = place{t.Name, name}
		if _, exists := t.index[name]; exists {
			return p.at.errorf("the record has two fields of this name")
		}
		t.index[name] = i
		t.Fields[i] = Field{Name: name, node: node}
		if err := p.parseField(&t.Fields[i], namespace); err != nil {
			return err
		}
	}
	return nil
}

func (p *parser) parseField(f *Field, namespace string) error {
	p.checkName("name", f.Name)
	if err := p.parse(&f.Type, f.node.Get("type"), namespace); err != nil {
		return err
	}
	f.parsedAt = p.clock
	f.aliases = p.parseAliases(f.node)
	if order := f.node.Get("order"); order != nil {
		switch lower := strings.ToLower(order.Text()); lower {
		case "ascending":
		case "descending", "ignore":
			f.order = lower
		default:
			p.note("the order %.200s is not ascending, descending or ignore", order)
		}
	}
	f.Default = f.node.Get("default")
	if f.hasQuotedNumber() {
		if number, ok := parseJavaDouble(f.Default.Text()); ok {
			f.Default = orderedjson.NewDouble(number)
		} else {
			p.note("the default %.200s is not a number", f.Default)
		}
	}
	return nil
}
