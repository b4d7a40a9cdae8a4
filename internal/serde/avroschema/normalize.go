package avroschema

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// Normalized sorts properties and aliases, and converts each default to its field's type.
func (s *parsed) Normalized() (string, error) {
	// A second round rarely changes anything: it sorts the aliases of a type that the first has moved into a namespace. keeps I2
	const roundsMax = 4
	for range roundsMax {
		text, err := s.normalize()
		if err == nil && text == s.text {
			return text, nil
		}
		if err == nil {
			s, err = parse(text, s.references)
		}
		if err != nil {
			return "", fmt.Errorf("the schema cannot be normalized: %w", err)
		}
	}
	return "", errors.New("the schema has no stable normalized form: give each named type a namespace")
}

func (s *parsed) normalize() (string, error) {
	p := newPrinter(s.referenced)
	p.normalize = true
	draft, err := p.print(s.root)
	if err != nil {
		return "", err
	}
	normal, err := parse(draft, s.references)
	if err != nil {
		return "", err
	}
	if err := normal.Validate(); err != nil && s.Validate() == nil {
		return "", err
	}
	return normal.canonical, nil
}

func normalProperties(properties *orderedjson.Value) (*orderedjson.Value, error) {
	for name, value := range properties.Members() {
		if hasHugeInteger(value) {
			return nil, fmt.Errorf("the property %.200q has an integer of more than 64 bits: write it as a string", name)
		}
	}
	return properties.Sorted(), nil
}

func hasHugeInteger(v *orderedjson.Value) bool {
	for _, member := range v.Members() {
		if hasHugeInteger(member) {
			return true
		}
	}
	return (v.IsInteger() && !isInteger(v, 64)) || slices.ContainsFunc(v.Items(), hasHugeInteger)
}

var errNotFirstBranch = errors.New("the default does not suit the type: for a union, it must be a value of the first branch")

// normalValue converts a default to a type, or to the first branch of a union. It returns nil for a string or a number that does not
// suit the type: Confluent's registry drops such a default.
func normalValue(v *orderedjson.Value, t *Type) (*orderedjson.Value, error) {
	if t.Kind == "union" {
		if len(t.Branches) == 0 || t.Branches[0].Kind == "union" {
			return nil, errNotFirstBranch
		}
		t = t.Branches[0]
	}
	switch v.Kind() {
	case orderedjson.Number:
		return normalNumber(v, t.Kind), nil
	case orderedjson.String:
		return normalString(v, t.Kind), nil
	case orderedjson.Array:
		return normalArray(v, t)
	case orderedjson.Object:
		return normalObject(v, t)
	}
	return v, nil
}

// normalPart converts an item or a member of a default, which cannot be dropped.
func normalPart(v *orderedjson.Value, t *Type) (*orderedjson.Value, error) {
	v, err := normalValue(v, t)
	if v == nil && err == nil {
		return nil, errNotFirstBranch
	}
	return v, err
}

func normalArray(v *orderedjson.Value, t *Type) (_ *orderedjson.Value, err error) {
	items := slices.Clone(v.Items())
	if t.Kind != "array" && len(items) > 0 {
		return nil, errNotFirstBranch
	}
	for i, item := range items {
		if items[i], err = normalPart(item, t.Item); err != nil {
			return nil, err
		}
	}
	return orderedjson.NewArray(items...), nil
}

func normalObject(v *orderedjson.Value, t *Type) (*orderedjson.Value, error) {
	if t.Kind != "map" && t.Kind != "record" {
		return normalProperties(v)
	}
	object := orderedjson.NewObject()
	for _, name := range slices.SortedFunc(slices.Values(v.Names()), orderedjson.CompareNames) {
		memberType := t.Item
		if t.Kind == "record" {
			i, exists := t.index[name]
			if !exists {
				return nil, fmt.Errorf("the default has the member %.200q, which is not a field of %.200q", name, t.Name)
			}
			memberType = t.Fields[i].Type
		}
		member, err := normalPart(v.Get(name), memberType)
		if err != nil {
			return nil, err
		}
		object.Set(name, member)
	}
	return object, nil
}

func normalNumber(v *orderedjson.Value, kind string) *orderedjson.Value {
	number, err := strconv.ParseFloat(v.Text(), 64)
	switch {
	case err != nil || hasHugeInteger(v):
		return nil
	case kind == "double":
		return orderedjson.NewDouble(number)
	case kind == "float":
		return orderedjson.NewDouble(roundToFloat(number))
	case v.IsInteger() && (kind == "int" || kind == "long"):
		return v
	}
	return nil
}

// roundToFloat returns the number with the fewest digits, but at least two, that stands for the same float.
func roundToFloat(number float64) float64 {
	text := strconv.FormatFloat(number, 'e', -1, 32)
	if !strings.Contains(text, ".") {
		text = strconv.FormatFloat(number, 'e', 1, 32)
	}
	rounded, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return math.NaN()
	}
	return rounded
}

func normalString(v *orderedjson.Value, kind string) *orderedjson.Value {
	switch kind {
	case "string", "enum":
		return v
	case "bytes", "fixed": // each character stands for one byte
		return orderedjson.NewString(strings.Map(func(r rune) rune {
			if r > math.MaxUint8 {
				return '?'
			}
			return r
		}, v.Text()))
	}
	return nil
}
