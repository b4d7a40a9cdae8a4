package protoschema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A printer writes a file in the layout of Confluent's registry, down to the spaces on empty lines.
type printer struct {
	text              strings.Builder
	depth             int
	withoutExtensions bool
}

func printFile(f *file) (string, error) { return (&printer{}).file(f) }

// printWithoutExtensions leaves out extensions, their ranges, and the custom options other than Confluent's.
func printWithoutExtensions(f *file) (string, error) {
	return (&printer{withoutExtensions: true}).file(f)
}

func (p *printer) write(parts ...string) {
	for _, part := range parts {
		if p.text.Len() <= textBytesMax {
			p.text.WriteString(part)
		}
	}
}

// line begins a line.
func (p *printer) line(parts ...string) {
	p.write("\n")
	for i := 0; i < p.depth && p.text.Len() <= textBytesMax; i++ {
		p.write("  ")
	}
	p.write(parts...)
}

// A section prints a run of declarations. It is nil if there are none.
type section func()

func each[T any](items []T, printItem func(T)) section {
	if len(items) == 0 {
		return nil
	}
	return func() {
		for _, item := range items {
			printItem(item)
		}
	}
}

// block prints sections in braces, with an empty line between them.
func (p *printer) block(sections ...section) {
	p.write(" {")
	for _, s := range sections {
		if s != nil {
			p.depth++
			s()
			p.depth--
			p.line()
		}
	}
	p.write("}")
}

func (p *printer) file(f *file) (string, error) {
	if f.syntax != "" {
		p.write(`syntax = "`, f.syntax, "\";\n")
	}
	if f.edition != "" {
		p.write("edition = ", quote(f.edition), ";\n")
	}
	if f.pkg != "" {
		p.write("package ", f.pkg, ";\n")
	}
	sections := []section{
		each(publicLast(f.imports), p.importDecl),
		p.options(f.top.options), p.types(&f.top), p.extends(&f.top), each(f.services, p.service),
	}
	for _, s := range sections {
		if s != nil {
			s()
			p.line()
		}
	}
	if p.text.Len() > textBytesMax {
		return "", errLongText
	}
	return p.text.String(), nil
}

func publicLast(imports []importDecl) []importDecl {
	public := slices.DeleteFunc(slices.Clone(imports), func(i importDecl) bool { return !i.isPublic })
	others := slices.DeleteFunc(slices.Clone(imports), func(i importDecl) bool { return i.isPublic })
	return append(others, public...)
}

func (p *printer) importDecl(i importDecl) {
	p.line("import ")
	if i.isPublic {
		p.write("public ")
	}
	p.write(`"`, i.path, `";`)
}

// joined makes one section of several.
func joined(sections ...section) section {
	return each(slices.DeleteFunc(sections, func(s section) bool { return s == nil }), func(s section) { s() })
}

func (p *printer) types(m *message) section {
	return joined(each(m.messages, p.message), each(m.enums, p.enum))
}

func (p *printer) message(m *message) {
	p.line("message ", m.name)
	p.block(each(m.reserved, p.reservation), p.options(m.options), each(m.fields, p.field), each(m.oneofs, p.oneof),
		each(m.groups, p.group), p.extensionRanges(m), p.extends(m), p.types(m))
}

func (p *printer) fieldHead(f *field, typ string) {
	p.line()
	if f.label != "" {
		p.write(f.label, " ")
	}
	p.write(typ, " ", f.name, " = ", strconv.FormatInt(f.number, 10))
}

func (p *printer) field(f *field) {
	p.fieldHead(f, f.typeText())
	p.endWithOptions(f.options)
}

func (p *printer) group(f *field) {
	p.fieldHead(f, "group")
	p.block(each(f.members, p.field))
}

func (p *printer) oneof(o *oneof) {
	p.line("oneof ", o.name)
	p.block(p.options(o.options), each(o.fields, p.field), each(o.groups, p.group))
}

func (p *printer) extends(m *message) section {
	if p.withoutExtensions {
		return nil
	}
	return each(m.extends, func(x *extend) {
		p.line("extend ", x.extendee)
		p.block(each(x.fields, p.field))
	})
}

func (p *printer) extensionRanges(m *message) section {
	if p.withoutExtensions {
		return nil
	}
	return each(m.extensionRanges, func(x extensionRange) {
		p.line("extensions ", strings.Join(mapped(x.ranges, numberRange.String), ", "))
		p.endWithOptions(x.options)
	})
}

func (p *printer) reservation(r reservation) {
	names := mapped(r.names, func(name string) string { return `"` + name + `"` })
	p.line("reserved ", strings.Join(append(mapped(r.ranges, numberRange.String), names...), ", "), ";")
}

func (r numberRange) String() string {
	switch {
	case r.isSingle:
		return fmt.Sprint(r.first)
	case r.last >= numberMax:
		return fmt.Sprint(r.first, " to max")
	}
	return fmt.Sprint(r.first, " to ", r.last)
}

func (p *printer) enum(e *enum) {
	p.line("enum ", e.name)
	p.block(joined(each(e.reserved, p.reservation), p.options(e.options), each(e.values, func(v *enumValue) {
		p.line(v.name, " = ", strconv.FormatInt(v.number, 10))
		p.endWithOptions(v.options)
	})))
}

func (p *printer) service(s *service) {
	p.line("service ", s.name)
	p.block(p.options(s.options), each(s.methods, func(m *method) {
		stream := map[bool]string{true: "stream "}
		p.line("rpc ", m.name, " (", stream[m.streamsInput], m.input, ") returns (", stream[m.streamsOutput], m.output, ")")
		if options := p.options(m.options); options != nil {
			p.block(options)
		}
		p.write(";")
	}))
}

func (p *printer) shown(options []option) []option {
	if !p.withoutExtensions {
		return options
	}
	return slices.DeleteFunc(slices.Clone(options), func(o option) bool {
		name, _, isCustom := o.split()
		return isCustom && !strings.HasPrefix(name, "confluent.")
	})
}

func (p *printer) options(options []option) section {
	return each(p.shown(options), func(o option) {
		p.line("option ")
		p.option(o)
		p.write(";")
	})
}

// endWithOptions ends a declaration that has its options in brackets.
func (p *printer) endWithOptions(options []option) {
	switch options = p.shown(options); len(options) {
	case 0:
	case 1:
		p.write(" [")
		p.option(options[0])
		p.write("]")
	default:
		printList(p, " [", options, p.option, "]")
	}
	p.write(";")
}

func (p *printer) option(o option) {
	p.write(o.name, " = ")
	p.value(o.value)
}

func (p *printer) value(v value) {
	switch v.kind {
	case stringValue:
		p.write(quote(v.text))
	case listValue:
		printList(p, "[", v.items, p.value, "]")
	case messageValue:
		printList(p, "{", v.members, func(m option) {
			p.write(m.name, ": ")
			p.value(m.value)
		}, "}")
	default:
		p.write(v.text)
	}
}

// printList prints each item on its own line.
func printList[T any](p *printer, opening string, items []T, printItem func(T), closing string) {
	p.write(opening)
	p.depth++
	for i, item := range items {
		if i > 0 {
			p.write(",")
		}
		p.line()
		printItem(item)
	}
	p.depth--
	p.line(closing)
}

var escaper = strings.NewReplacer(
	"\a", `\a`, "\b", `\b`, "\f", `\f`, "\n", `\n`, "\r", `\r`, "\t", `\t`, "\v", `\v`, `\`, `\\`, `'`, `\'`, `"`, `\"`)

func quote(text string) string { return `"` + escaper.Replace(text) + `"` }
