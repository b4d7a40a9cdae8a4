package protoschema

import (
	"cmp"
	"slices"
	"strings"
)

// normalize returns a copy of a file with full type names, maps in place of their entries, and sorted declarations.
// It fails if a type is unknown.
func normalize(f *file, names *names) (*file, error) {
	n := &normalizer{file: f, names: names}
	normal := &file{syntax: f.syntax, edition: f.edition, pkg: f.pkg, top: *n.message(names.top, &f.top)}
	if f.syntax == "proto2" {
		normal.syntax = ""
	}
	byPath := func(a, b importDecl) int { return cmp.Compare(a.path, b.path) }
	normal.imports = slices.Compact(publicLast(slices.SortedFunc(slices.Values(f.imports), byPath)))
	normal.services = mapped(f.services, n.service)
	return normal, n.err
}

type normalizer struct {
	file  *file
	names *names
	err   error // the first one
}

func (n *normalizer) fail(at position, format string, args ...any) {
	if n.err == nil {
		n.err = at.errorf(format, args...)
	}
}

// typeName returns the full name of a type that must exist.
func (n *normalizer) typeName(at position, scope *symbol, name string) string {
	if isScalar(name) {
		return name
	}
	if t := scope.findType(name); t != nil {
		return t.fullName
	}
	for i := 0; i < len(n.file.imports) && n.err == nil; i++ {
		if path := n.file.imports[i].path; n.names.files[path] == nil {
			n.fail(at, "the type %s is unknown, and the schema has no reference named %s", name, path)
		}
	}
	n.fail(at, "the type %s is unknown", name)
	return name
}

// message normalizes a message, whose own symbol is scope.
func (n *normalizer) message(scope *symbol, m *message) *message {
	normal := &message{
		name: m.name, options: normalOptions(scope, m.options), reserved: normalReservations(m.reserved),
		fields: n.fields(scope, m.fields), groups: n.fields(scope, m.groups),
	}
	for _, o := range m.oneofs {
		if len(o.fields) > 0 {
			options := normalOptions(scope, o.options)
			normal.oneofs = append(normal.oneofs, &oneof{o.name, options, n.fields(scope, o.fields), n.fields(scope, o.groups)})
		}
	}
	slices.SortStableFunc(normal.oneofs, func(a, b *oneof) int { return byNumber(a.fields[0], b.fields[0]) })
	for _, x := range m.extensionRanges {
		options := normalOptions(scope, x.options)
		for _, r := range x.ranges {
			normal.extensionRanges = append(normal.extensionRanges, extensionRange{[]numberRange{normalRange(r)}, options})
		}
	}
	slices.SortStableFunc(normal.extensionRanges, func(a, b extensionRange) int {
		return cmp.Compare(a.ranges[0].first, b.ranges[0].first)
	})
	normal.extends = n.extends(scope, m.extends)
	for _, nested := range m.messages { // keeps I2
		if !nested.isMapEntry() {
			normal.messages = append(normal.messages, n.message(scope.children[nested.name], nested))
		}
	}
	normal.enums = mapped(m.enums, func(e *enum) *enum { return normalEnum(scope, e) })
	return normal
}

func byNumber(a, b *field) int { return cmp.Compare(a.number, b.number) }

func (n *normalizer) fields(scope *symbol, fields []*field) []*field {
	normal := mapped(fields, func(f *field) *field { return n.field(scope, *f) })
	slices.SortStableFunc(normal, byNumber)
	return normal
}

func (n *normalizer) field(scope *symbol, f field) *field {
	f.options = normalOptions(scope, f.options)
	if f.typ == "" {
		f.members = n.fields(scope, f.members)
		return &f
	}
	if t := scope.findType(f.typ); f.keyType == "" && !isScalar(f.typ) && t != nil && t.entry != nil {
		if t.entry.key == "" || t.entry.value == "" {
			n.fail(f.position, "the map entry %s needs the fields key and value", f.typ)
		}
		f.label, f.keyType, f.typ = "", t.entry.key, t.entry.value
	}
	if f.keyType == "" {
		f.typ = n.typeName(f.position, scope, f.typ)
		return &f
	}
	if !isScalar(f.keyType) || slices.Contains([]string{"bytes", "float", "double"}, f.keyType) {
		n.fail(f.position, "the key of the map %s must be an integer, a bool or a string", f.name)
	}
	if t := scope.findType(f.typ); t != nil && !isScalar(f.typ) { // Confluent's registry accepts a map of an unknown type
		f.typ = t.fullName
	}
	return &f
}

// extends makes one block for each extended message.
func (n *normalizer) extends(scope *symbol, extends []*extend) (normal []*extend) {
	var resolved []*extend
	for _, x := range extends {
		if extendee := n.typeName(x.position, scope, x.extendee); len(x.fields) > 0 {
			resolved = append(resolved, &extend{extendee: extendee, fields: x.fields})
		}
	}
	for _, same := range groupBy(resolved, func(x *extend) string { return x.extendee }) {
		fields := slices.Concat(mapped(same, func(x *extend) []*field { return x.fields })...)
		normal = append(normal, &extend{extendee: same[0].extendee, fields: n.fields(scope, fields)})
	}
	return normal
}

func (n *normalizer) service(s *service) *service {
	scope := n.names.top
	return &service{name: s.name, options: normalOptions(scope, s.options), methods: mapped(s.methods, func(m *method) *method {
		normal := *m
		normal.input, normal.output = n.typeName(m.position, scope, m.input), n.typeName(m.position, scope, m.output)
		normal.options = normalOptions(scope, m.options)
		return &normal
	})}
}

func normalEnum(scope *symbol, e *enum) *enum {
	values := mapped(e.values, func(v *enumValue) *enumValue {
		return &enumValue{name: v.name, number: v.number, options: normalOptions(scope, v.options)}
	})
	slices.SortStableFunc(values, func(a, b *enumValue) int {
		return cmp.Or(cmp.Compare(a.number, b.number), strings.Compare(a.name, b.name))
	})
	return &enum{name: e.name, options: normalOptions(scope, e.options), reserved: normalReservations(e.reserved), values: values}
}

// normalReservations makes a statement of each range and then of each name.
func normalReservations(reserved []reservation) []reservation {
	var all reservation
	for _, r := range reserved {
		all.ranges = append(all.ranges, mapped(r.ranges, normalRange)...)
		all.names = append(all.names, r.names...)
	}
	slices.SortFunc(all.ranges, func(a, b numberRange) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.last, b.last)) })
	slices.Sort(all.names)
	return all.oneByOne()
}

func (r reservation) oneByOne() []reservation {
	return append(
		mapped(r.ranges, func(r numberRange) reservation { return reservation{ranges: []numberRange{r}} }),
		mapped(r.names, func(name string) reservation { return reservation{names: []string{name}} })...)
}

func normalRange(r numberRange) numberRange { return numberRange{r.first, r.last, r.first == r.last} }
