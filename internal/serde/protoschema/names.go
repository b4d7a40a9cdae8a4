package protoschema

import (
	"maps"
	"slices"
	"strings"
)

// names has all that a schema can name. For Confluent's registry that is whatever its references and the built-in files declare,
// whether the schema imports them or not.
type names struct {
	root  *symbol
	top   *symbol          // the schema's package
	files map[string]*file // by path
}

// A symbol is a full name. It may stand for a package, a type and an extension at once. Of two types, the later one counts.
type symbol struct {
	parent   *symbol
	children map[string]*symbol
	fullName string // with a leading dot

	file      *file     // the one that declares the type, or nil if the symbol is none
	message   *message  // nil for an enum
	entry     *mapEntry // set if the message is the entry of a map
	extension *field
}

// A mapEntry has the types of the fields named key and value. A type is "" if there is no such field.
type mapEntry struct{ key, value string }

func entryOf(m *message) *mapEntry {
	if !m.isMapEntry() {
		return nil
	}
	entry := &mapEntry{}
	for _, f := range m.fields {
		switch f.name {
		case "key":
			entry.key = f.typ
		case "value":
			entry.value = f.typ
		}
	}
	return entry
}

type namedFile struct {
	path string
	file *file
}

func newNames(f *file, references []namedFile) *names {
	n := &names{root: &symbol{}, files: map[string]*file{}}
	for _, r := range references {
		n.files[r.path] = r.file
	}
	for _, path := range slices.Sorted(maps.Keys(builtInFiles())) {
		if n.files[path] == nil {
			n.files[path] = builtInFiles()[path]
			n.add(builtInFiles()[path])
		}
	}
	for _, r := range references {
		n.add(r.file)
	}
	n.top = n.add(f)
	return n
}

// add declares what a file has, and returns its package.
func (n *names) add(f *file) *symbol {
	scope := n.root
	if f.pkg != "" {
		for part := range strings.SplitSeq(f.pkg, ".") {
			scope = scope.declare(part)
		}
	}
	scope.declareMembers(f, &f.top)
	return scope
}

func (s *symbol) declare(name string) *symbol {
	if s.children == nil {
		s.children = map[string]*symbol{}
	}
	if s.children[name] == nil {
		s.children[name] = &symbol{parent: s, fullName: s.fullName + "." + name}
	}
	return s.children[name]
}

func (s *symbol) declareMembers(f *file, m *message) {
	for _, nested := range m.messages {
		child := s.declare(nested.name)
		child.file, child.message, child.entry = f, nested, entryOf(nested)
		child.declareMembers(f, nested)
	}
	for _, e := range m.enums {
		child := s.declare(e.name)
		child.file, child.message, child.entry = f, nil, nil
	}
	for _, x := range m.extends {
		for _, extension := range x.fields {
			s.declare(extension.name).extension = extension
		}
	}
}

// findType returns the message or enum that a name means in the scope s, or nil.
func (s *symbol) findType(name string) *symbol {
	return s.find(name, func(found *symbol) bool { return found.file != nil })
}

// findExtension returns the extension that a name means in the scope s, or nil.
func (s *symbol) findExtension(name string) *symbol {
	return s.find(name, func(found *symbol) bool { return found.extension != nil })
}

// find tries the innermost scope first. Unlike protoc, it goes on if a scope has only the first part of the name.
func (s *symbol) find(name string, fits func(*symbol) bool) *symbol {
	name, isAbsolute := strings.CutPrefix(name, ".")
	parts := strings.Split(name, ".")
	for scope := s; scope != nil; scope = scope.parent {
		if isAbsolute && scope.parent != nil {
			continue
		}
		found := scope
		for i := 0; i < len(parts) && found != nil; i++ {
			found = found.children[parts[i]]
		}
		if found != nil && fits(found) {
			return found
		}
	}
	return nil
}

// localName returns the name of a type without its package.
func (s *symbol) localName() string {
	return strings.TrimPrefix(s.fullName[1+len(s.file.pkg):], ".")
}

// findSteps estimates the cost of finding a name in the scope s, in the steps of a schema.Budget.
func (s *symbol) findSteps(name string) int {
	const lookupsPerStep = 32
	return 1 + (1+strings.Count(s.fullName, "."))*(1+len(name)/2)/lookupsPerStep
}
