package orderedjson

import (
	"iter"
	"slices"
	"strings"
	"unicode/utf16"
)

// A Kind is one of JSON's types.
type Kind int

// The kinds. Absent is the kind of a nil *Value.
const (
	Absent Kind = iota
	Null
	Bool
	Number
	String
	Array
	Object
)

func (k Kind) String() string {
	return [...]string{"nothing", "null", "a boolean", "a number", "a string", "an array", "an object"}[k]
}

// A Value is a JSON value. A nil *Value stands for an absent member, and every method but Set accepts it.
type Value struct {
	kind    Kind
	text    string
	items   []*Value
	names   []string
	members map[string]*Value
}

// NewString returns a string.
func NewString(s string) *Value { return &Value{kind: String, text: s} }

// NewNumber returns a number that prints as the literal.
func NewNumber(literal string) *Value { return &Value{kind: Number, text: literal} }

// NewArray returns an array of the items.
func NewArray(items ...*Value) *Value { return &Value{kind: Array, items: items} }

// NewObject returns an object without members.
func NewObject() *Value { return &Value{kind: Object} }

// Kind returns the value's type.
func (v *Value) Kind() Kind {
	if v == nil {
		return Absent
	}
	return v.kind
}

// Text returns the content of a string, or the literal of a number, a boolean or null. It is empty for all else.
func (v *Value) Text() string {
	if v == nil {
		return ""
	}
	return v.text
}

// IsInteger reports whether v is a number that is printed without a fraction or an exponent.
func (v *Value) IsInteger() bool { return v.Kind() == Number && !strings.ContainsAny(v.text, ".eE") }

// Items returns the items of an array. The caller must not change the slice.
func (v *Value) Items() []*Value {
	if v == nil {
		return nil
	}
	return v.items
}

// Names returns the names of an object's members, in order. The caller must not change the slice.
func (v *Value) Names() []string {
	if v == nil {
		return nil
	}
	return v.names
}

// Members iterates over an object's members, in order.
func (v *Value) Members() iter.Seq2[string, *Value] {
	return func(yield func(string, *Value) bool) {
		for _, name := range v.Names() {
			if !yield(name, v.members[name]) {
				return
			}
		}
	}
}

// Get returns a member of an object, or nil.
func (v *Value) Get(name string) *Value {
	if v == nil {
		return nil
	}
	return v.members[name]
}

// Set replaces a member of an object in its place, or adds it at the end. keeps I1
func (v *Value) Set(name string, member *Value) {
	if v.members == nil {
		v.members = map[string]*Value{}
	}
	if _, exists := v.members[name]; !exists {
		v.names = append(v.names, name)
	}
	v.members[name] = member
}

// Sorted returns a copy in which the members of every object are in the order of CompareNames.
func (v *Value) Sorted() *Value {
	switch v.Kind() {
	case Array:
		sorted := NewArray()
		for _, item := range v.items {
			sorted.items = append(sorted.items, item.Sorted())
		}
		return sorted
	case Object:
		sorted := NewObject()
		for _, name := range slices.SortedFunc(slices.Values(v.names), CompareNames) {
			sorted.Set(name, v.members[name].Sorted())
		}
		return sorted
	}
	return v
}

// CompareNames orders strings as Java does, by their UTF-16 code units.
func CompareNames(a, b string) int {
	isBeyond16Bits := func(r rune) bool { return r > 0xFFFF }
	if !strings.ContainsFunc(a, isBeyond16Bits) && !strings.ContainsFunc(b, isBeyond16Bits) {
		return strings.Compare(a, b)
	}
	return slices.Compare(utf16.Encode([]rune(a)), utf16.Encode([]rune(b)))
}
