package jsonschema

import (
	"slices"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

var kindOfType = map[string]kind{
	"null": null, "boolean": boolean, "integer": number, "number": number, "string": text, "array": array, "object": object,
}

// types loads the keyword type. Each type takes the keywords that belong to it, such as minLength. implied are the kinds of the
// subschema's keywords, and left are those that no type took.
func (l *loader) types(at location, implied []kind) (_ *node, left []kind) {
	types := at.member("type")
	if types.json.Kind() != orderedjson.Array {
		n := l.typed(at, types)
		return n, without(implied, n.kind)
	}
	bare := at
	bare.json = orderedjson.NewObject()
	staysBare := at.draft == draft2020 && keepsTypesBare(at, implied)
	n := &node{kind: anyOf, identity: l.digests.of(types.json)}
	var parts []*node
	loaded := map[string]*node{} // a repeated type must not load its subschemas again
	for i, name := range types.json.Items() {
		k := kindOfType[name.Text()]
		part := loaded[name.Text()]
		if staysBare || (at.draft == draft2020 && !slices.Contains(implied, k)) {
			part = l.typed(bare, types.item(i))
		} else if part == nil {
			part, implied = l.typed(at, types.item(i)), without(implied, k)
		}
		parts, loaded[name.Text()], n.identity = append(parts, part), part, joined(n.identity, part.identity)
	}
	n.setParts(parts)
	return n, implied
}

func without(kinds []kind, k kind) []kind {
	return slices.DeleteFunc(kinds, func(other kind) bool { return other == k })
}

// keepsTypesBare reports whether a list of types in a late draft takes no keywords. In Confluent's registry, that is so if something
// else stands beside it. The rule is not exact: beside an enum, an if or a $ref, its choice also depends on the order of the keywords,
// and multipleOf beside a keyword of another type keeps the list bare too.
func keepsTypesBare(at location, implied []kind) bool {
	isObjectBesideEnum := slices.Contains(implied, object) && slices.Contains(implied, enum)
	implied = slices.Clone(implied)
	for _, name := range at.json.Get("type").Items() {
		implied = without(implied, kindOfType[name.Text()])
	}
	isFlagged := at.json.Get("readOnly").Text() == "true" || at.json.Get("writeOnly").Text() == "true"
	hasOther := len(without(implied, enum)) > 0 || at.json.Get("format") != nil || at.json.Get("$ref") != nil
	return hasOther || isFlagged || isObjectBesideEnum
}

func (l *loader) typed(at, name location) *node {
	k, ok := kindOfType[name.json.Text()]
	if !ok && l.err == nil {
		l.fail(name.errorf("%s is not null, boolean, integer, number, string, array or object", shortened(name.json.String())))
	}
	if l.err != nil {
		return &node{}
	}
	n := l.part(at, k)
	if name.json.Text() == "integer" {
		n.isInteger, n.identity = true, joined(n.identity, digestOf("integer"))
	}
	return n
}
