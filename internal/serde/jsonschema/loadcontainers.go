package jsonschema

import "github.com/quire-log/quire/internal/serde/orderedjson"

func (l *loader) array(at location, n *node) {
	items := at.member("items")
	switch {
	case at.draft < draft2020:
		n.closed, n.others = l.others(at.member("additionalItems"))
		if n.tuple = l.list(items); aSchema.fits(items.json) {
			n.closed, n.items = false, l.schema(items)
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
	m := &objectKeywords{required: map[string]bool{}}
	n.members = m
	properties := at.member("properties")
	for name, property := range properties.json.Members() {
		isID := at.draft < draft2020 && name == at.draft.idKeyword() && property.Kind() != orderedjson.Object // as in Confluent's registry
		if !isID {
			m.properties.add(name, l.schema(properties.member(name)))
		}
	}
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
		m.steps += stepsFor(needed...)
		if len(needed) > 0 {
			m.dependentNames.add(name, needed)
		}
	}
	m.steps += stepsFor(m.properties.names...) + stepsFor(m.dependentNames.names...) + stepsFor(m.dependentSchemas.names...)
}

// others loads what an object or an array says about the properties or items that it does not list.
func (l *loader) others(at location) (closed bool, _ *node) {
	if at.json.Kind() == orderedjson.Object {
		return false, l.schema(at)
	}
	return at.json.Text() == "false", nil
}
