package avroschema

import (
	"errors"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

func (s *parsed) Validate() error {
	if s.flaw != nil {
		return s.flaw
	}
	if endsWithComment(s.text) {
		return errors.New("a comment follows the schema: move it to the beginning")
	}
	return checkDefaults(s.defined)
}

// endsWithComment takes a text that parses. Only a comment at its end can hide one more character.
func endsWithComment(text string) bool {
	text = trimEnd(text)
	if !strings.Contains(text[strings.LastIndexByte(text, '\n')+1:], "//") {
		return strings.HasSuffix(text, "*/")
	}
	_, err := parseJSON(text + "x")
	return err == nil || strings.HasSuffix(text, "*/")
}

func (p *parser) checkTypeName(full string) {
	if primitives[full] != nil {
		p.note("the name is that of a primitive type")
	}
	for part := range strings.SplitSeq(full, ".") {
		p.checkName("name", part)
	}
}

func (p *parser) checkName(role, name string) {
	valid := name != ""
	for i, c := range []byte(name) {
		isLetter := c == '_' || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		isDigit := '0' <= c && c <= '9'
		valid = valid && (isLetter || (isDigit && i > 0))
	}
	if !valid {
		p.note("the %s %.200q is not valid: begin it with an ASCII letter or _, and use only those and digits", role, name)
	}
}

// checkProperties is for records, arrays and maps, whose properties Java converts to its own values while it parses.
func (p *parser) checkProperties(t *Type) {
	if _, err := normalProperties(t.properties()); err != nil {
		p.note("%w", err)
	}
}

// sameDefinition reports whether two definitions of a name agree in all but docs and aliases.
// It compares the named types inside them by name, because each of those is checked by itself.
func sameDefinition(a, b *Type) bool {
	return a.Kind == b.Kind && a.Size == b.Size &&
		sameJSON(a.properties(), b.properties()) &&
		slices.Equal(a.Symbols, b.Symbols) &&
		slices.EqualFunc(a.Fields, b.Fields, sameField) &&
		slices.EqualFunc(a.Branches, b.Branches, sameType) &&
		(a.Item == nil || sameType(a.Item, b.Item))
}

func sameType(a, b *Type) bool {
	if a.IsNamed() && b.IsNamed() {
		return a.Name == b.Name
	}
	return sameDefinition(a, b)
}

func sameField(a, b Field) bool {
	return a.Name == b.Name && a.order == b.order && sameType(a.Type, b.Type) &&
		sameJSON(a.Default, b.Default) && sameJSON(a.properties(), b.properties())
}

func sameJSON(a, b *orderedjson.Value) bool { return a.Sorted().String() == b.Sorted().String() }

func (s *parsed) FieldNames() (names []string) {
	for _, f := range s.root.Fields {
		names = append(names, f.Name)
	}
	return names
}

func (s *parsed) RecordNames() []string { return []string{s.root.Name} }
