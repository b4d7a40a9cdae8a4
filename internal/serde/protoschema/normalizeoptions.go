package protoschema

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
)

// normalOptions sorts options by name. An option whose extension is known gets its full name, and is merged with its repetitions
// unless the extension is repeated.
func normalOptions(scope *symbol, options []option) []option {
	var normal, single []option
	for _, o := range options {
		name, rest, isCustom := o.split()
		found := scope.findExtension(name)
		if !isCustom || found == nil {
			normal = append(normal, o)
			continue
		}
		o = option{"(" + found.fullName[1:] + ")", nest(rest, o.value)}
		if found.extension.label == "repeated" {
			normal = append(normal, o)
		} else {
			single = append(single, o)
		}
	}
	for _, same := range groupBy(single, option.getName) {
		normal = append(normal, option{same[0].name, mergeValues(same)})
	}
	slices.SortStableFunc(normal, func(a, b option) int {
		nameA, _, _ := a.split()
		nameB, _, _ := b.split()
		return strings.Compare(nameA, nameB)
	})
	return mapped(normal, func(o option) option { return option{o.name, normalValue(scope, o.value)} })
}

var namePart = lazy.Regexp(`\([^)]*\)|[^.]+`)

// nest turns the path a.b and the value v into the value {a: {b: v}}.
func nest(path string, v value) value {
	for _, name := range slices.Backward(namePart().FindAllString(path, -1)) {
		if name[0] == '(' {
			name = "[" + name[1:len(name)-1] + "]"
		}
		v = value{kind: messageValue, members: []option{{name, v}}}
	}
	return v
}

// mergeValues returns the value of an option that is set several times. Messages are merged, and any other value replaces all before it.
func mergeValues(same []option) value {
	var members []option
	for _, o := range same {
		if o.value.kind != messageValue {
			members = nil
		}
		members = append(members, o.value.members...)
	}
	if last := same[len(same)-1].value; last.kind != messageValue {
		return last
	}
	return value{kind: messageValue, members: uniteMembers(members)}
}

// uniteMembers turns the members that have the same name into one, whose value is the list of their distinct values.
func uniteMembers(members []option) []option {
	return mapped(groupBy(members, option.getName), func(same []option) option {
		if len(same) == 1 {
			return same[0]
		}
		equals := groupBy(itemsOf(same), func(v value) string { return string(appendKey(nil, v)) })
		return option{same[0].name, value{kind: listValue, items: mapped(equals, func(equal []value) value { return equal[0] })}}
	})
}

// appendKey appends a text that is the same for values that differ only in the order of their members.
func appendKey(dst []byte, v value) []byte {
	dst = fmt.Appendf(dst, "(%d%q", v.kind, v.text)
	for _, item := range v.items {
		dst = appendKey(dst, item)
	}
	for _, m := range slices.SortedFunc(slices.Values(v.members), byName) {
		dst = appendKey(append(dst, m.name...), m.value)
	}
	return append(dst, ')')
}

func byName(a, b option) int { return strings.Compare(a.name, b.name) }

func normalValue(scope *symbol, v value) value {
	switch v.kind {
	case numberValue:
		v.text = normalNumber(v.text)
	case listValue:
		v.items = mapped(v.items, func(item value) value { return normalValue(scope, item) })
		if len(v.items) == 1 {
			return v.items[0]
		}
	case messageValue:
		var members []option
		for _, m := range v.members {
			if m.value.kind == listValue && len(m.value.items) == 0 {
				continue
			}
			if found := scope.findExtension(strings.Trim(m.name, "[]")); found != nil && m.name[0] == '[' {
				m.name = "[" + found.fullName[1:] + "]"
			}
			members = append(members, option{m.name, normalValue(scope, m.value)})
		}
		slices.SortStableFunc(members, byName)
		v.members = slices.CompactFunc(members, func(a, b option) bool { return a.name == b.name })
	}
	return v
}

// The patterns bound the digits and the exponent, and so the cost of a number. A longer one stays as it is.
var (
	isInteger = lazy.Matcher(`^-?(0[xX][[:xdigit:]]{1,500}|\d{1,500})$`)
	isDecimal = lazy.Matcher(`^-?(\d{1,500}\.?\d{0,500}|\.\d{1,500})([eE][-+]?[0-4]?\d?\d)?$`)
)

// normalNumber writes a number in decimal and without an exponent. Like Confluent's registry, it rounds to three places.
func normalNumber(text string) string {
	if isInteger(text) {
		if integer, ok := new(big.Int).SetString(text, 0); ok && text != "-0" {
			return integer.String()
		}
		return text
	}
	if !isDecimal(text) {
		return text
	}
	exact, _ := new(big.Rat).SetString(text)
	double, err := strconv.ParseFloat(text, 64)
	shortest := strconv.FormatFloat(double, 'f', -1, 64)
	if single := float64(float32(double)); !math.IsInf(single, 0) && strconv.FormatFloat(single, 'f', -1, 32) == shortest {
		double, shortest = single, strconv.FormatFloat(single, 'f', -1, 64)
	} else if asDouble, ok := new(big.Rat).SetString(shortest); err != nil || !ok || asDouble.Cmp(exact) != 0 {
		return trimZeros(exact.FloatString(3))
	}
	if _, places, _ := strings.Cut(shortest, "."); len(places) <= 3 {
		return shortest
	}
	return trimZeros(strconv.FormatFloat(double, 'f', 3, 64))
}

func trimZeros(decimal string) string {
	return strings.TrimSuffix(strings.TrimRight(decimal, "0"), ".")
}
