package jsonschema

import (
	"github.com/quire-log/quire/internal/base/patterns"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A rule is a subschema that is compiled for checking records. Rules are immutable once NewChecker has returned. A nil rule allows all.
type rule struct {
	json     *orderedjson.Value // for messages
	resource *resource
	err      error // why the subschema cannot be applied

	kinds      kindSet // that the keyword type allows
	isInteger  bool    // a number must be one
	isNullable bool    // JavaScript allows null beside kinds
	// disputed has the kinds of values to which some dialects apply further keywords.
	disputed kindSet

	choices []*choice // enum and const
	number  *numberRule
	text    *textRule
	array   *arrayRule
	object  *objectRule
	inPlace *inPlaceRule
}

// A kindSet has a bit for each orderedjson.Kind.
type kindSet uint8

const allKinds = ^kindSet(0)

func kindBit(k orderedjson.Kind) kindSet { return 1 << k }

// A resource is a document, or a subschema with an $id.
type resource struct {
	dynamicAnchors map[string]*rule // "" stands for $recursiveAnchor
}

// A choice lists the values that are allowed.
type choice struct {
	keyword string
	texts   map[string]bool
	numbers map[float64][]decimal
	others  map[string]bool // by identity
}

// A countRange is a pair of keywords such as minItems and maxItems.
type countRange struct{ least, most float64 }

func (r countRange) has(count int) bool { return r.least <= float64(count) && float64(count) <= r.most }

type numberRule struct {
	limits  []limit
	divisor *literal
}

// A literal is a number of a schema.
type literal struct {
	exact   decimal
	rounded float64
}

// A limit is a keyword such as minimum.
type limit struct {
	literal
	keyword     string
	beyond      int // the sign of the comparison that it refuses
	isExclusive bool
}

type textRule struct {
	length  countRange
	pattern *patterns.Pattern
}

type arrayRule struct {
	length    countRange
	isUnique  bool
	tuple     []*rule
	others    *rule
	contains  *rule
	contained countRange
}

type objectRule struct {
	size       countRange
	properties map[string]property
	required   int // of the properties
	patterns   []patternRule
	others     *rule
	names      *rule
	dependents map[string][]*rule // apply to the whole object if it has the name
}

// A property is a name under properties or required.
type property struct {
	rule       *rule // nil if it is only required
	isRequired bool
}

type patternRule struct {
	pattern *patterns.Pattern
	rule    *rule
}

// An inPlaceRule has the subschemas that apply to the value itself.
type inPlaceRule struct {
	references                              []ruleReference
	allOf, anyOf, oneOf                     []*rule
	not, condition, then, otherwise         *rule
	unevaluatedItems, unevaluatedProperties *rule
}

type ruleReference struct {
	target    *rule
	isDynamic bool // an outer resource can replace the target
	anchor    string
}
