package jsonschema

import (
	"slices"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A Property says roughly what a value may be, in any of its schema's alternatives.
type Property struct {
	Types    []string // JSON Schema's names; empty if the schema names none
	Formats  []string
	Required bool

	checker *Checker
	schemas []location // that apply to the value
}

// Root describes the whole value.
func (c *Checker) Root() (Property, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	root := Property{checker: c, Required: true}
	err := root.add(c.root)
	return root, err
}

// add adds a subschema, and those that apply with it. The caller holds the checker's mu.
func (p *Property) add(s location) error {
	return p.checker.resolver.inPlace(s, map[*orderedjson.Value]bool{}, func(s location) error {
		p.schemas, p.Types = append(p.schemas, s), append(p.Types, typesOf(s.json)...)
		if format := s.json.Get("format"); format.Kind() == orderedjson.String {
			p.Formats = append(p.Formats, format.Text())
		}
		return nil
	})
}

// Members describes the members that the schema names, if the value is an object.
func (p Property) Members() (map[string]Property, error) {
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	required := map[string]bool{}
	for _, s := range p.schemas {
		for _, name := range s.json.Get("required").Items() {
			required[name.Text()] = true
		}
	}
	members := map[string]Property{}
	for _, s := range p.schemas {
		for _, name := range s.json.Get("properties").Names() {
			member := members[name]
			member.checker, member.Required = p.checker, required[name]
			if err := member.add(s.member("properties").member(name)); err != nil {
				return nil, err
			}
			members[name] = member
		}
	}
	return members, nil
}

// Names lists the Members in the order of the schema.
func (p Property) Names() (names []string) {
	seen := map[string]bool{}
	for _, s := range p.schemas {
		for _, name := range s.json.Get("properties").Names() {
			if !seen[name] {
				seen[name] = true
				names = append(names, name)
			}
		}
	}
	return names
}

// Part describes the values under the keyword items or additionalProperties. It has no Types if the first items have schemas of their own.
func (p Property) Part(keyword string) (Property, error) {
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	part := Property{checker: p.checker}
	for _, s := range p.schemas {
		if s.json.Get("prefixItems") != nil || s.json.Get("patternProperties") != nil {
			return Property{}, nil
		}
		if s.json.Get(keyword).Kind() == orderedjson.Object {
			if err := part.add(s.member(keyword)); err != nil {
				return Property{}, err
			}
		}
	}
	return part, nil
}

// Step returns the number of which a numeric value is a multiple, or "". Kafka Connect gives its decimals a scale instead.
func (p Property) Step() string {
	for _, s := range p.schemas {
		if scale := s.json.Get("connect.parameters").Get("scale").Text(); scale != "" {
			return "1e-" + scale
		}
		if step := s.json.Get("multipleOf"); step.Kind() == orderedjson.Number {
			return step.Text()
		}
	}
	return ""
}

// IsSame reports whether two properties have the same subschemas, whichever references lead to them.
func (p Property) IsSame(other Property) bool {
	defining := func(p Property) (all []*orderedjson.Value) {
		for _, s := range p.schemas {
			if slices.Contains(typesOf(s.json), "object") || slices.Contains(typesOf(s.json), "array") {
				all = append(all, s.json)
			}
		}
		return all
	}
	return slices.Equal(defining(p), defining(other))
}

// inPlace visits a subschema, and those that apply to the same value by a reference or a combination. It visits each once.
func (r *resolver) inPlace(s location, seen map[*orderedjson.Value]bool, visit func(location) error) error {
	s, err := s.entered()
	if err != nil || seen[s.json] {
		return err
	}
	seen[s.json] = true
	if err := visit(s); err != nil {
		return err
	}
	var parts []location
	if ref := s.json.Get("$ref"); ref != nil {
		target, err := r.resolve(s, ref.Text())
		if err != nil {
			return s.errorf("$ref %w", err)
		}
		parts = append(parts, target)
	}
	for _, k := range []kind{oneOf, anyOf, allOf} {
		list := s.keyword(string(k))
		for i := range list.json.Items() {
			parts = append(parts, list.item(i))
		}
	}
	for _, part := range parts {
		if err := r.inPlace(part, seen, visit); err != nil {
			return err
		}
	}
	return nil
}

// typesOf returns the types that a subschema names, or that its properties or fixed values imply.
func typesOf(s *orderedjson.Value) (types []string) {
	if s.Get("properties") != nil {
		types = append(types, "object")
	}
	for _, name := range append([]*orderedjson.Value{s.Get("type")}, s.Get("type").Items()...) {
		if name.Kind() == orderedjson.String {
			types = append(types, name.Text())
		}
	}
	names := map[orderedjson.Kind]string{
		orderedjson.Null: "null", orderedjson.Bool: "boolean", orderedjson.Number: "number", orderedjson.String: "string",
	}
	for _, value := range append([]*orderedjson.Value{s.Get("const")}, s.Get("enum").Items()...) {
		if name := names[value.Kind()]; name != "" {
			types = append(types, name)
		}
	}
	return types
}
