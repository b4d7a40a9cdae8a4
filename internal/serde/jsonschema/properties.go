package jsonschema

import (
	"slices"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A Property says roughly what a member of an object may be.
type Property struct {
	Types    []string // JSON Schema's names; empty if the schema names none
	Required bool
}

// Properties describes the members of the top-level object, in any of its alternatives. root has the types of the value itself.
func (c *Checker) Properties() (members map[string]Property, root Property, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	members = map[string]Property{}
	var required []string
	err = c.resolver.inPlace(c.root, map[*orderedjson.Value]bool{}, func(s location) error {
		root.Types = append(root.Types, typesOf(s.json)...)
		for _, name := range s.json.Get("required").Items() {
			required = append(required, name.Text())
		}
		for _, name := range s.json.Get("properties").Names() {
			err := c.resolver.inPlace(s.member("properties").member(name), map[*orderedjson.Value]bool{}, func(s location) error {
				members[name] = Property{Types: append(members[name].Types, typesOf(s.json)...)}
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	for name, p := range members {
		members[name] = Property{p.Types, slices.Contains(required, name)}
	}
	return members, root, err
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

// typesOf returns the types that a subschema names, or that its fixed values have.
func typesOf(s *orderedjson.Value) (types []string) {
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
