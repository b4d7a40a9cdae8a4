package jsonschema

import (
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// Confluent's serializers validate with four libraries, which choose a draft in different ways:
//
//	$schema          Java              JavaScript (Ajv)   Python (jsonschema)
//	none             7, by everit      2019-09            2020-12
//	4, 6 or 7        that, by everit   2019-09            that
//	2019-09          2020-12, by sKema 2019-09            2019-09
//	2020-12          2020-12, by sKema 2020-12            2020-12
//
// A keyword that only some of them apply is disputed. It refuses no record.
//
// There are two exceptions. prefixItems applies in a schema that names no draft. And sKema counts what a nested unevaluatedProperties
// has seen even in a part that does not fit, which the JSON Schema Test Suite forbids.

// A reading says whose verdict a check asks for. A record passes if it fits for someDialect. Beneath a keyword that turns a verdict
// around, such as not, that needs the verdict of everyDialect. Both err on the side of passing the record. keeps I6
type reading bool

const (
	someDialect  reading = false
	everyDialect reading = true
)

func (r reading) opposite() reading { return !r }

// decides gives the verdict on a value about which the dialects can disagree.
func (r reading) decides(fitsOne, fitsOther bool) bool {
	if r == everyDialect {
		return fitsOne && fitsOther
	}
	return fitsOne || fitsOther
}

// An edition is what the root of a schema names as its draft.
type edition int

const (
	unnamed edition = iota
	early           // draft 4, 6 or 7
	edition2019
	edition2020
)

func editionOf(root *orderedjson.Value) edition {
	switch d := draftOf(root, 0); {
	case d == 0:
		return unnamed
	case d < draft2020:
		return early
	case strings.Contains(root.Get("$schema").Text(), "2019-09"):
		return edition2019
	}
	return edition2020
}

// constraints has the keywords that can refuse a value in some dialect, with the kinds of values to which each applies.
var constraints = func() map[string]kindSet {
	all := map[string]kindSet{}
	for kinds, names := range map[kindSet]string{
		allKinds:                    "$ref $dynamicRef $recursiveRef type enum const allOf anyOf oneOf not if",
		kindBit(orderedjson.Number): "minimum maximum exclusiveMinimum exclusiveMaximum multipleOf",
		kindBit(orderedjson.String): "minLength maxLength pattern format",
		kindBit(orderedjson.Array): "items prefixItems additionalItems unevaluatedItems minItems maxItems uniqueItems " +
			"contains minContains maxContains",
		kindBit(orderedjson.Object): "properties patternProperties additionalProperties unevaluatedProperties propertyNames required " +
			"minProperties maxProperties dependencies dependentRequired dependentSchemas",
	} {
		for name := range strings.FieldsSeq(names) {
			all[name] = kinds
		}
	}
	return all
}()

// agreesOn reports whether all dialects apply a keyword of a subschema.
func (e edition) agreesOn(s location, name string) bool {
	if s.draft < draft2020 && s.json.Get("$ref") != nil { // the early drafts ignore what stands beside it
		return name == "$ref"
	}
	switch name {
	case "format": // only Java checks it
		return false
	case "prefixItems": // pydantic and msgspec name no draft. Java would not check their tuples at all, and Ajv refuses such a schema
		return e == unnamed || e == edition2020
	case "dependencies":
		return e == early
	case "minContains", "maxContains":
		return s.draft == draft2020
	case "$recursiveRef":
		return e == edition2019
	case "$dynamicRef":
		return e == edition2020
	}
	_, inDraft := keywordsByDraft[s.draft][name]
	return inDraft
}
