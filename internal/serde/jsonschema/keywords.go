package jsonschema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A draft is a version of JSON Schema. Confluent's registry reads draft 2019-09 as if it were 2020-12.
type draft int

const (
	draft4    draft = 4
	draft6    draft = 6
	draft7    draft = 7
	draft2020 draft = 2020
)

// draftOf returns the draft that a document declares, or the fallback.
func draftOf(document *orderedjson.Value, fallback draft) draft {
	return draftAt(document.Get("$schema").Text(), fallback)
}

// draftAt returns the draft whose meta-schema has an address, or the fallback.
func draftAt(address string, fallback draft) draft {
	_, address, _ = strings.Cut(address, "://")
	switch strings.TrimSuffix(address, "#") {
	case "json-schema.org/draft-04/schema":
		return draft4
	case "json-schema.org/draft-06/schema":
		return draft6
	case "json-schema.org/draft-07/schema":
		return draft7
	case "json-schema.org/draft/2019-09/schema", "json-schema.org/draft/2020-12/schema":
		return draft2020
	}
	return fallback
}

func (d draft) idKeyword() string {
	if d == draft4 {
		return "id"
	}
	return "$id"
}

// A shape is what the argument of a keyword must be.
type shape struct {
	name string
	fits func(*orderedjson.Value) bool
}

func ofKinds(name string, kinds ...orderedjson.Kind) shape {
	return shape{name, func(v *orderedjson.Value) bool { return slices.Contains(kinds, v.Kind()) }}
}

var (
	aValue   = shape{"a value", func(*orderedjson.Value) bool { return true }}
	aString  = ofKinds("a string", orderedjson.String)
	aNumber  = ofKinds("a number", orderedjson.Number)
	aBoolean = ofKinds("true or false", orderedjson.Bool)
	anArray  = ofKinds("an array", orderedjson.Array)
	anObject = ofKinds("an object", orderedjson.Object)
	aSchema  = ofKinds("a schema, which is an object, true or false", orderedjson.Object, orderedjson.Bool)
	aCount   = shape{"an integer of 32 bits", func(v *orderedjson.Value) bool {
		_, err := strconv.ParseInt(v.Text(), 10, 32)
		return v.IsInteger() && err == nil
	}}
	aNameList = shape{"an array of strings", func(v *orderedjson.Value) bool {
		return anArray.fits(v) && !slices.ContainsFunc(v.Items(), func(item *orderedjson.Value) bool { return !aString.fits(item) })
	}}
	aType = shape{"a type's name or an array of them", func(v *orderedjson.Value) bool { return aString.fits(v) || aNameList.fits(v) }}
)

// A keyword has a meaning from one draft to another. Other drafts ignore it.
type keyword struct {
	name         string
	since, until draft
	shape        shape
	implies      kind // the kind of node that a subschema has because of the keyword, whatever its type is
}

var keywords = []keyword{
	{"$schema", draft2020, draft2020, aString, ""},
	{"id", draft4, draft4, aString, ""},
	{"$id", draft6, draft7, aString, ""},
	{"$ref", draft4, draft2020, aString, ""},
	{"$dynamicRef", draft2020, draft2020, aString, ""},
	{"$dynamicAnchor", draft2020, draft2020, aString, ""},
	{"$defs", draft2020, draft2020, anObject, ""},
	{"title", draft4, draft2020, aString, ""},
	{"description", draft4, draft2020, aString, ""},
	{"readOnly", draft7, draft2020, aBoolean, ""},
	{"writeOnly", draft7, draft2020, aBoolean, ""},
	{"deprecated", draft2020, draft2020, aBoolean, ""},

	{"type", draft4, draft2020, aType, ""},
	{"enum", draft4, draft2020, anArray, enum},
	{"const", draft6, draft2020, aValue, constant},
	{"allOf", draft4, draft2020, anArray, allOf},
	{"anyOf", draft4, draft2020, anArray, anyOf},
	{"oneOf", draft4, draft2020, anArray, oneOf},
	{"not", draft4, draft2020, aSchema, negation},
	{"if", draft7, draft2020, aSchema, conditional},
	{"then", draft7, draft7, aSchema, conditional},
	{"else", draft7, draft7, aSchema, conditional},

	{"minLength", draft4, draft7, aCount, text},
	{"minLength", draft2020, draft2020, aNumber, text},
	{"maxLength", draft4, draft7, aCount, text},
	{"maxLength", draft2020, draft2020, aNumber, text},
	{"pattern", draft4, draft2020, aString, text},
	{"format", draft4, draft7, aString, text},
	{"format", draft2020, draft2020, aString, ""},

	{"minimum", draft4, draft2020, aNumber, number},
	{"maximum", draft4, draft2020, aNumber, number},
	{"exclusiveMinimum", draft4, draft4, aBoolean, number},
	{"exclusiveMinimum", draft6, draft2020, aNumber, number},
	{"exclusiveMaximum", draft4, draft4, aBoolean, number},
	{"exclusiveMaximum", draft6, draft2020, aNumber, number},
	{"multipleOf", draft4, draft2020, aNumber, number},

	{"items", draft4, draft4, ofKinds("an object or an array", orderedjson.Object, orderedjson.Array), array},
	{"items", draft6, draft7, ofKinds("a schema or an array", orderedjson.Object, orderedjson.Bool, orderedjson.Array), array},
	{"items", draft2020, draft2020, ofKinds("one schema (a tuple is written as prefixItems)", orderedjson.Object, orderedjson.Bool), array},
	{"prefixItems", draft2020, draft2020, anArray, array},
	{"additionalItems", draft4, draft7, aSchema, array},
	{"unevaluatedItems", draft2020, draft2020, aSchema, ""},
	{"minItems", draft4, draft7, aCount, array},
	{"minItems", draft2020, draft2020, aNumber, array},
	{"maxItems", draft4, draft7, aCount, array},
	{"maxItems", draft2020, draft2020, aNumber, array},
	{"uniqueItems", draft4, draft2020, aBoolean, array},
	{"contains", draft6, draft2020, aSchema, array},

	{"properties", draft4, draft2020, anObject, object},
	{"patternProperties", draft4, draft2020, anObject, object},
	{"additionalProperties", draft4, draft2020, aSchema, object},
	{"unevaluatedProperties", draft2020, draft2020, aSchema, ""},
	{"propertyNames", draft6, draft2020, aSchema, object},
	{"required", draft4, draft2020, aNameList, object},
	{"minProperties", draft4, draft7, aCount, object},
	{"minProperties", draft2020, draft2020, aNumber, object},
	{"maxProperties", draft4, draft7, aCount, object},
	{"maxProperties", draft2020, draft2020, aNumber, object},
	{"dependencies", draft4, draft7, anObject, object},
	{"dependentRequired", draft2020, draft2020, anObject, object},
	{"dependentSchemas", draft2020, draft2020, anObject, object},
}

// keywordsByDraft has the keywords that each draft knows, by name.
var keywordsByDraft = func() map[draft]map[string]keyword {
	byDraft := map[draft]map[string]keyword{draft4: {}, draft6: {}, draft7: {}, draft2020: {}}
	for d, byName := range byDraft {
		for _, k := range keywords {
			if k.since <= d && d <= k.until {
				byName[k.name] = k
			}
		}
	}
	return byDraft
}()
