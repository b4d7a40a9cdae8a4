package protoschema

import (
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"

	"github.com/quire-log/quire/internal/base/lazy"
)

func (r *textReader) options(n *ast.CompactOptionsNode) []option {
	if n == nil {
		return nil
	}
	return mapped(n.Options, r.option)
}

func (r *textReader) option(n *ast.OptionNode) option {
	parts := n.Name.Parts
	for i, part := range parts[1:] {
		if part.IsExtension() && !parts[i].IsExtension() {
			r.refuse(part, "an extension cannot follow a plain name in an option's name; write the option's value in braces")
		}
	}
	if n.Val == nil {
		r.fail(n.Name, "the option has no value")
		return option{}
	}
	return option{strings.Join(mapped(parts, (*ast.FieldReferenceNode).Value), "."), r.value(n.Val)}
}

func (r *textReader) value(node ast.ValueNode) value {
	switch n := node.(type) {
	case ast.StringValueNode:
		return value{kind: stringValue, text: r.string(n)}
	case ast.IdentValueNode:
		return value{kind: wordValue, text: string(n.AsIdentifier())}
	case *ast.ArrayLiteralNode:
		return value{kind: listValue, items: mapped(n.Elements, r.value)}
	case *ast.MessageLiteralNode:
		if n.Open.Rune == '<' {
			r.refuse(n, "write the option's value in braces, not in angle brackets")
		}
		members := mapped(n.Elements, func(m *ast.MessageFieldNode) option {
			if m.Name.IsAnyTypeReference() {
				r.refuse(m, "an option's value cannot have a type URL")
			}
			return option{m.Name.Value(), r.value(m.Val)}
		})
		return value{kind: messageValue, members: mergeMembers(members)}
	}
	text := r.raw(node)
	if !isWord(text) {
		r.refuse(node, "write the number without spaces and plus signs")
	}
	if strings.HasPrefix(text, ".") { // Confluent's registry does not normalize .5
		return value{kind: wordValue, text: text}
	}
	return value{kind: numberValue, text: text}
}

// isWord reports whether Confluent's registry can read a text that has no quotes.
var isWord = lazy.Matcher(`^[\w.-]+$`)

var escapeSequence = lazy.Regexp(`\\([0-7]{1,3}|[xX][[:xdigit:]]{1,2}|.)`)

// string returns a string as Confluent's registry reads it: a numeric escape is a character and not a byte, and \u is just u.
func (r *textReader) string(n ast.StringValueNode) string {
	if compound, ok := n.(*ast.CompoundStringLiteralNode); ok {
		return strings.Join(mapped(compound.Children(), r.literal), "")
	}
	return r.literal(n)
}

func (r *textReader) literal(n ast.Node) string {
	quoted := strings.ToValidUTF8(r.raw(n), "\uFFFD")
	return escapeSequence().ReplaceAllStringFunc(quoted[1:len(quoted)-1], func(escape string) string {
		digits, base := escape[1:], 8
		if digits[0] == 'x' || digits[0] == 'X' {
			digits, base = digits[1:], 16
		}
		if code, err := strconv.ParseInt(digits, base, 32); err == nil {
			return string(rune(code))
		}
		if i := strings.IndexByte("abfnrtv", escape[1]); i >= 0 {
			return "\a\b\f\n\r\t\v"[i : i+1]
		}
		return escape[1:]
	})
}

// plainString reads a path or a reserved name, which Confluent's registry prints without escapes.
func (r *textReader) plainString(n ast.StringValueNode) string {
	text := r.string(n)
	if strings.ContainsAny(text, "\"\\\n") {
		r.refuse(n, "the name %q has a quote, a backslash or a line break", text)
	}
	return text
}

// fieldOptions moves default and json_name to the end. Whether their values have quotes depends only on the field's type.
func fieldOptions(typ string, options []option) []option {
	for _, name := range []string{"default", "json_name"} {
		hasName := func(o option) bool { return o.name == name || o.name == "("+name+")" }
		for _, o := range slices.Backward(options) {
			if !hasName(o) {
				continue
			}
			v := value{kind: wordValue, text: o.value.text}
			if name == "json_name" || typ == "string" {
				v.kind = stringValue
			} else if isScalar(typ) && typ != "bool" {
				v.kind = numberValue
			}
			options = append(slices.DeleteFunc(options, hasName), option{name, v})
			break
		}
	}
	return options
}
