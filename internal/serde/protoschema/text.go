package protoschema

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
)

// parseSyntax applies the grammar of .proto files, and no other rule.
func parseSyntax(path, text string) (_ *ast.FileNode, err error) {
	if err := CheckCost(text); err != nil { // keeps I4
		return nil, err
	}
	defer catchPanic(&err)
	// A registry writes a zero byte in a string without an escape, which the grammar forbids.
	text = strings.ReplaceAll(text, "\x00", `\000`)
	root, err := parser.Parse(path, strings.NewReader(text), reporter.NewHandler(nil))
	if placed, ok := errors.AsType[reporter.ErrorWithPos](err); ok {
		return nil, position{placed}.errorf("%w", placed.Unwrap())
	}
	return root, err
}

// catchPanic turns a panic of the library's parser into an error. The library does so only in its compiler.
func catchPanic(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the parser failed on it: %v", cause)
	}
}

// parseText parses the text of a .proto file.
func parseText(text string) (*file, error) {
	root, err := parseSyntax("", text)
	if err != nil {
		return nil, err
	}
	r := &textReader{root: root}
	f := r.file()
	f.refusal = r.refusal
	return f, cmp.Or(r.err, checkNames(f))
}

// A textReader turns the library's syntax tree into a file.
type textReader struct {
	root         *ast.FileNode
	isProto3     bool
	err, refusal error // the first of each
}

func (r *textReader) position(n ast.Node) position { return position{r.root.NodeInfo(n)} }

func (r *textReader) raw(n ast.Node) string { return r.root.NodeInfo(n).RawText() }

func (r *textReader) fail(n ast.Node, format string, args ...any) {
	if r.err == nil {
		r.err = r.position(n).errorf(format, args...)
	}
}

// refuse notes a construct that Confluent's registry cannot read. Another registry may have stored it, so parsing goes on.
func (r *textReader) refuse(n ast.Node, format string, args ...any) {
	if r.refusal == nil {
		r.refusal = r.position(n).errorf(format, args...)
	}
}

func (r *textReader) file() *file {
	f := &file{}
	if n := r.root.Syntax; n != nil {
		if f.syntax = n.Syntax.AsString(); f.syntax != "proto2" && f.syntax != "proto3" {
			r.fail(n, "the syntax %q is unknown", f.syntax)
		}
		r.isProto3 = f.syntax == "proto3"
	}
	if n := r.root.Edition; n != nil {
		f.edition = n.Edition.AsString()
		r.refuse(n, "editions are not supported; use the syntax proto2 or proto3")
	}
	for _, decl := range r.root.Decls {
		switch n := decl.(type) {
		case *ast.PackageNode:
			f.pkg = string(n.Name.AsIdentifier())
		case *ast.ImportNode:
			if n.Weak == nil { // Confluent's registry drops a weak import
				f.imports = append(f.imports, importDecl{r.plainString(n.Name), n.Public != nil})
			}
		case *ast.ServiceNode:
			f.services = append(f.services, r.service(n))
		default:
			r.addMember(&f.top, n)
		}
	}
	return f
}

func (r *textReader) message(name *ast.IdentNode, body ast.MessageBody) *message {
	m := &message{position: r.position(name), name: name.Val}
	for _, decl := range body.Decls {
		r.checkLabel(decl)
		r.addMember(m, decl)
	}
	return m
}

func (r *textReader) addMember(m *message, decl ast.Node) {
	switch n := decl.(type) {
	case *ast.OptionNode:
		m.options = append(m.options, r.option(n))
	case *ast.MessageNode:
		m.messages = append(m.messages, r.message(n.Name, n.MessageBody))
	case *ast.EnumNode:
		m.enums = append(m.enums, r.enum(n))
	case *ast.ReservedNode:
		m.reserved = append(m.reserved, r.reservation(n))
	case *ast.ExtensionRangeNode:
		m.extensionRanges = append(m.extensionRanges, extensionRange{r.ranges(n.Ranges), r.options(n.Options)})
	case *ast.OneofNode:
		body := &message{}
		for _, decl := range n.Decls {
			r.addMember(body, decl)
		}
		m.oneofs = append(m.oneofs, &oneof{n.Name.Val, body.options, body.fields, body.groups})
	case *ast.ExtendNode:
		body := &message{}
		for _, decl := range n.Decls {
			r.checkLabel(decl)
			r.addMember(body, decl)
		}
		// Confluent's registry drops the groups.
		m.extends = append(m.extends, &extend{r.position(n), string(n.Extendee.AsIdentifier()), body.fields})
	case *ast.FieldNode:
		m.fields = append(m.fields, r.field(n, string(n.FldType.AsIdentifier()), n.Options))
	case *ast.MapFieldNode:
		f := r.field(n, string(n.MapType.ValueType.AsIdentifier()), n.Options)
		f.keyType = n.MapType.KeyType.Val
		m.fields = append(m.fields, f)
	case *ast.GroupNode:
		f, body := r.field(n, "", nil), r.message(n.Name, n.MessageBody)
		if f.members = body.fields; n.Options != nil || len(body.fields) < countDeclarations(n.Decls) {
			r.refuse(n, "the group %s has options or declarations other than fields; use a nested message", f.name)
		}
		m.groups = append(m.groups, f)
	}
}

func countDeclarations(decls []ast.MessageElement) (count int) {
	for _, decl := range decls {
		if _, isEmpty := decl.(*ast.EmptyDeclNode); !isEmpty {
			count++
		}
	}
	return count
}

// checkLabel refuses a field outside of a oneof whose label does not fit the syntax.
func (r *textReader) checkLabel(decl ast.Node) {
	var label ast.FieldLabel
	switch n := decl.(type) {
	case *ast.FieldNode:
		label = n.Label
	case *ast.GroupNode:
		label = n.Label
	default:
		return
	}
	if r.isProto3 && label.Required {
		r.refuse(decl, "proto3 has no required fields")
	}
	if !r.isProto3 && !label.IsPresent() {
		r.refuse(decl, `a field in proto2 must be optional, required or repeated; for proto3, begin with syntax = "proto3";`)
	}
}

func (r *textReader) field(n ast.FieldDeclNode, typ string, options *ast.CompactOptionsNode) *field {
	f := &field{position: r.position(n), name: r.raw(n.FieldName()), typ: typ, options: fieldOptions(typ, r.options(options))}
	if label, ok := n.FieldLabel().(*ast.KeywordNode); ok && label != nil {
		f.label = label.Val
	}
	if v, ok := findOption(f.options, "default"); ok && v.kind != stringValue && !isWord(v.text) {
		r.refuse(n, "the default of the field %s is not a number or a single word; remove it", f.name)
	}
	if tag, ok := n.FieldTag().(*ast.UintLiteralNode); ok && tag != nil {
		f.number = r.number(tag)
	} else {
		r.fail(n, "the field %s has no number", f.name)
	}
	return f
}

// number reads a field's or a value's number. Confluent's registry and its serializers read 010 as ten.
func (r *textReader) number(n ast.IntValueNode) int64 {
	number, ok := n.AsInt64()
	text := r.raw(n)
	if decimal, err := strconv.ParseInt(text, 10, 64); err == nil {
		number = decimal
	} else if number < 0 {
		r.refuse(n, "write the negative number %d in decimal", number)
	}
	if !ok || number < math.MinInt32 || number > math.MaxInt32 {
		r.fail(n, "the number %v does not fit in 32 bits", n.Value())
	}
	return number
}

func (r *textReader) enum(n *ast.EnumNode) *enum {
	e := &enum{position: r.position(n.Name), name: n.Name.Val}
	for _, decl := range n.Decls {
		switch n := decl.(type) {
		case *ast.OptionNode:
			e.options = append(e.options, r.option(n))
		case *ast.ReservedNode:
			e.reserved = append(e.reserved, r.reservation(n))
		case *ast.EnumValueNode:
			e.values = append(e.values, &enumValue{r.position(n), n.Name.Val, r.number(n.Number), r.options(n.Options)})
		}
	}
	return e
}

func (r *textReader) reservation(n *ast.ReservedNode) reservation {
	reserved := reservation{ranges: r.ranges(n.Ranges)}
	for _, name := range n.Names {
		reserved.names = append(reserved.names, r.plainString(name))
	}
	for _, name := range n.Identifiers {
		r.refuse(name, "the reserved name %s needs quotes", name.Val)
		reserved.names = append(reserved.names, name.Val)
	}
	return reserved
}

func (r *textReader) ranges(nodes []*ast.RangeNode) (ranges []numberRange) {
	for _, n := range nodes {
		first := r.number(n.StartVal)
		switch {
		case n.Max != nil:
			ranges = append(ranges, numberRange{first: first, last: numberMax})
		case n.EndVal != nil:
			ranges = append(ranges, numberRange{first: first, last: min(r.number(n.EndVal), numberMax)})
		default:
			ranges = append(ranges, numberRange{first: first, last: first, isSingle: true})
		}
	}
	return ranges
}

func (r *textReader) service(n *ast.ServiceNode) *service {
	s := &service{position: r.position(n.Name), name: n.Name.Val}
	for _, decl := range n.Decls {
		switch n := decl.(type) {
		case *ast.OptionNode:
			s.options = append(s.options, r.option(n))
		case *ast.RPCNode:
			body := &message{}
			for _, decl := range n.Decls {
				r.addMember(body, decl)
			}
			s.methods = append(s.methods, &method{
				position: r.position(n.Name), name: n.Name.Val, options: body.options,
				input: string(n.Input.MessageType.AsIdentifier()), streamsInput: n.Input.Stream != nil,
				output: string(n.Output.MessageType.AsIdentifier()), streamsOutput: n.Output.Stream != nil,
			})
		}
	}
	return s
}
