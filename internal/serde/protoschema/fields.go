package protoschema

import (
	"slices"
	"strings"
)

// FieldNames lists the fields of the messages at the top of the file. As in Confluent's registry, those of a oneof do not count.
func (s *protoSchema) FieldNames() (names []string) {
	for _, m := range s.file.top.messages {
		for _, f := range m.fields {
			names = append(names, f.name)
		}
	}
	return names
}

// RecordNames lists the full names of all messages of the file.
func (s *protoSchema) RecordNames() []string { return messageNames(s.file.pkg, &s.file.top) }

func messageNames(scope string, parent *message) (names []string) {
	for _, m := range parent.messages {
		name := strings.TrimPrefix(scope+"."+m.name, ".")
		names = append(append(names, name), messageNames(name, m)...)
	}
	return names
}

// ValidateFields has the checks that a registry adds to Validate if its config has validateFields: the fields of a message differ
// in name and number, and their types are imported.
func (s *protoSchema) ValidateFields() error {
	names := s.names()
	visible := map[*file]bool{s.file: true}
	var addImports func(f *file)
	addImports = func(f *file) {
		for _, i := range f.imports {
			if imported := names.files[i.path]; imported != nil && !visible[imported] && (i.isPublic || f == s.file) {
				visible[imported] = true
				addImports(imported)
			}
		}
	}
	addImports(s.file)
	return checkFields(names.top, &s.file.top, visible)
}

// checkFields checks a message, whose own symbol is scope, and those within it.
func checkFields(scope *symbol, m *message, visible map[*file]bool) error {
	fields := slices.Clone(m.fields)
	for _, o := range m.oneofs {
		fields = append(fields, o.fields...)
	}
	names, numbers := map[string]bool{}, map[int64]bool{}
	for _, f := range fields {
		if names[f.name] || numbers[f.number] {
			return f.errorf("the field %s has the name or the number of another field of %s", f.name, m.name)
		}
		names[f.name], numbers[f.number] = true, true
		if t := scope.findType(f.typ); !isScalar(f.typ) && (t == nil || !visible[t.file]) {
			return f.errorf("the type %s is in no file that the schema imports", f.typ)
		}
	}
	for _, nested := range m.messages {
		if err := checkFields(scope.children[nested.name], nested, visible); err != nil {
			return err
		}
	}
	return nil
}
