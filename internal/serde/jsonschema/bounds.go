package jsonschema

import (
	"encoding/json"
	"math"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A bound is a keyword that limits a number, a length or a count.
type bound struct {
	keyword string
	code    string // the start of its errorType
	isUpper bool
}

var boundsOf = map[kind][]bound{
	text: {{"maxLength", "MAX_LENGTH", true}, {"minLength", "MIN_LENGTH", false}},
	number: {
		{"maximum", "MAXIMUM", true}, {"minimum", "MINIMUM", false},
		{"exclusiveMaximum", "EXCLUSIVE_MAXIMUM", true}, {"exclusiveMinimum", "EXCLUSIVE_MINIMUM", false},
	},
	array: {
		{"maxItems", "MAX_ITEMS", true}, {"minItems", "MIN_ITEMS", false},
		{"maxContains", "MAX_CONTAINS", true}, {"minContains", "MIN_CONTAINS", false},
	},
	object: {{"maxProperties", "MAX_PROPERTIES", true}, {"minProperties", "MIN_PROPERTIES", false}},
}

const multipleOf = "multipleOf"

// loadBounds reads the numeric keywords that belong to the node's kind.
func (n *node) loadBounds(at location) {
	for _, b := range boundsOf[n.kind] {
		if !strings.HasSuffix(b.keyword, "Contains") {
			n.loadBound(at, b.keyword)
		}
	}
	if n.kind == number {
		n.loadBound(at, multipleOf)
	}
	if n.kind == array && at.draft == draft2020 && at.json.Get("contains") != nil {
		n.setBound("minContains", 1)
		n.loadContains(at)
	}
}

// loadContains reads minContains and maxContains. Confluent's registry heeds them in the earlier drafts too, if a subschema checks
// nothing but an array.
func (n *node) loadContains(at location) {
	n.loadBound(at, "minContains")
	n.loadBound(at, "maxContains")
}

func (n *node) loadBound(at location, keyword string) {
	if value, ok := floatOf(at.json.Get(keyword)); ok && n.kind == number {
		n.setBound(keyword, value)
	} else if ok {
		n.setBound(keyword, math.Trunc(value))
	}
}

func (n *node) setBound(keyword string, value float64) {
	if n.bounds == nil {
		n.bounds = map[string]float64{}
	}
	n.bounds[keyword] = value
}

// floatOf rounds a number. One that is too large becomes an infinity.
func floatOf(v *orderedjson.Value) (_ float64, isNumber bool) {
	if v.Kind() != orderedjson.Number {
		return 0, false
	}
	f, err := json.Number(v.Text()).Float64()
	return f, err == nil || math.IsInf(f, 0)
}

func (c *comparison) bounds(w, r *node, at *place) {
	for _, b := range boundsOf[r.kind] {
		written, writerHas := w.bounds[b.keyword]
		read, readerHas := r.bounds[b.keyword]
		maximum, hasMaximum := r.bounds["maximum"]
		f := finding{at: at, words: boundDiffers, name: b.keyword, written: written, read: read}
		switch {
		case !readerHas:
			continue
		case !writerHas:
			f.code, f.words = b.code+"_ADDED", keywordAdded
		case b.keyword == "exclusiveMaximum" && hasMaximum && written <= maximum:
			continue // Confluent's registry lets this pass, although the reader's exclusiveMaximum may be lower
		case b.isUpper && read < written:
			f.code = b.code + "_DECREASED"
		case !b.isUpper && read > written:
			f.code = b.code + "_INCREASED"
		default:
			continue
		}
		c.report(f)
	}
}

func (c *comparison) multiples(w, r *node, at *place) {
	written, writerHas := w.bounds[multipleOf]
	read, readerHas := r.bounds[multipleOf]
	f := finding{at: at, words: keywordDiffers, name: multipleOf, written: w.keywords.Get(multipleOf), read: r.keywords.Get(multipleOf)}
	if !readerHas || w.keywords.Get(multipleOf).Text() == r.keywords.Get(multipleOf).Text() {
		return
	}
	// Confluent's registry drops the fractions. It fails if that leaves the writer's at 0, and only then do they count here.
	if math.Abs(written) >= 1 {
		written, read = math.Trunc(written), math.Trunc(read)
	}
	switch {
	case !writerHas:
		f.code, f.words = "MULTIPLE_OF_ADDED", keywordAdded
	case isMultiple(read, written):
		f.code = "MULTIPLE_OF_EXPANDED"
	case isMultiple(written, read):
		return
	default:
		f.code = "MULTIPLE_OF_CHANGED"
	}
	c.report(f)
}

// isMultiple allows for the rounding of decimal fractions, so that 0.3 is a multiple of 0.1.
func isMultiple(n, divisor float64) bool {
	const roundingError = 1e-15
	return math.Abs(math.Remainder(n, divisor)) <= math.Abs(n)*roundingError
}
