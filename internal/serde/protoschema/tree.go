package protoschema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
)

// The types of this file are the syntax tree that all other files work on. It keeps what a registry's text of a schema keeps:
// the declarations of each kind in their order, and type names and numbers as they were written. It has no comments.

// numberMax is what "max" means in a range. For Confluent's registry, it means that in an enum too.
const numberMax = 1<<29 - 1

// A position is a place in a text. Its line and column are computed only for an error, because that takes a scan of the line.
type position struct{ span ast.SourceSpan }

func (p position) errorf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if p.span == nil {
		return err
	}
	start := p.span.Start()
	return fmt.Errorf("line %d, column %d: %w", start.Line, start.Col, err)
}

type file struct {
	syntax   string // proto2, proto3, or "" if the file has an edition or says nothing
	edition  string
	pkg      string
	imports  []importDecl
	top      message // the file's options, messages, enums and extend blocks
	services []*service
	// refusal is the first construct that can be read but not registered.
	refusal error
}

type importDecl struct {
	path     string
	isPublic bool
}

type message struct {
	position
	name            string
	options         []option
	reserved        []reservation
	fields          []*field
	groups          []*field
	oneofs          []*oneof
	extensionRanges []extensionRange
	messages        []*message
	enums           []*enum
	extends         []*extend
}

type field struct {
	position
	label   string // optional, required, repeated or ""
	keyType string // set for a map, whose values have the type typ
	typ     string
	name    string
	number  int64
	options []option // default and json_name come last
	members []*field // of a group, which has no typ
}

// typeText returns the field's type as a schema spells it.
func (f *field) typeText() string {
	if f.keyType != "" {
		return "map<" + f.keyType + ", " + f.typ + ">"
	}
	return f.typ
}

type oneof struct {
	name    string
	options []option
	fields  []*field
	groups  []*field
}

type extend struct {
	position
	extendee string
	fields   []*field
}

type enum struct {
	position
	name     string
	options  []option
	reserved []reservation
	values   []*enumValue
}

type enumValue struct {
	position
	name    string
	number  int64
	options []option
}

// A reservation is one reserved statement.
type reservation struct {
	ranges []numberRange
	names  []string
}

// An extensionRange is one extensions statement.
type extensionRange struct {
	ranges  []numberRange
	options []option
}

// A numberRange includes both ends.
type numberRange struct {
	first, last int64
	isSingle    bool // it was written as one number
}

type service struct {
	position
	name    string
	options []option
	methods []*method
}

type method struct {
	position
	name                        string
	input, output               string
	streamsInput, streamsOutput bool
	options                     []option
}

// An option is an option of a declaration, or a member of an option's value.
type option struct {
	name  string // as written, such as (a.b).c, or [a.b] for a member
	value value
}

type valueKind int

const (
	wordValue valueKind = iota // true, false or the name of an enum's value
	numberValue
	stringValue
	messageValue
	listValue
)

type value struct {
	kind    valueKind
	text    string
	members []option // of a message
	items   []value  // of a list
}

// findOption returns the value of the last option with a name.
func findOption(options []option, name string) (_ value, ok bool) {
	for _, o := range slices.Backward(options) {
		if o.name == name {
			return o.value, true
		}
	}
	return value{}, false
}

// isMapEntry reports whether a message is marked as the entry of a map, as in the text that is made from a descriptor.
func (m *message) isMapEntry() bool {
	v, _ := findOption(m.options, "map_entry")
	return v.text == "true"
}

var scalarTypes = []string{
	"double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64",
	"fixed32", "fixed64", "sfixed32", "sfixed64", "bool", "string", "bytes",
}

func isScalar(typ string) bool { return slices.Contains(scalarTypes, typ) }

// split returns the name that an option begins with, without parentheses, and what follows a name in parentheses.
func (o option) split() (name, rest string, isCustom bool) {
	if !strings.HasPrefix(o.name, "(") {
		return o.name, "", false
	}
	end := strings.IndexByte(o.name, ')')
	return o.name[1:end], strings.TrimPrefix(o.name[end+1:], "."), true
}

// mergeMembers turns the members that have the same name into one, whose value is the list of their values.
func mergeMembers(members []option) []option {
	return mapped(groupBy(members, option.getName), func(same []option) option {
		if len(same) == 1 {
			return same[0]
		}
		return option{same[0].name, value{kind: listValue, items: itemsOf(same)}}
	})
}

func (o option) getName() string { return o.name }

// itemsOf returns the values of options, with the items in place of each list.
func itemsOf(options []option) (items []value) {
	for _, o := range options {
		items = append(items, o.value.asItems()...)
	}
	return items
}

// asItems returns the items of a list, or else the value as the only item.
func (v value) asItems() []value {
	if v.kind == listValue {
		return v.items
	}
	return []value{v}
}

// groupBy returns the groups of items with equal keys, in the order of their first items.
func groupBy[T any](items []T, key func(T) string) (groups [][]T) {
	indexes := map[string]int{}
	for _, item := range items {
		i, ok := indexes[key(item)]
		if !ok {
			i = len(groups)
			indexes[key(item)], groups = i, append(groups, nil)
		}
		groups[i] = append(groups[i], item)
	}
	return groups
}

// mapped returns the results of a function for all items.
func mapped[T, U any](items []T, f func(T) U) []U {
	results := make([]U, len(items))
	for i, item := range items {
		results[i] = f(item)
	}
	return results
}
