package avroschema

import (
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// The limits of a schema. keeps I3
const (
	// DepthMax bounds the nesting of a schema's JSON, as it is given and as it is printed. A record takes three levels.
	DepthMax = orderedjson.DepthMax
	// NamesBytesMax bounds the total length of the full names that a schema and its references define and use.
	// A long namespace counts once for each name in it.
	NamesBytesMax = 32 << 20
	// DefaultStepsMax bounds the work of checking a schema's defaults, which is exponential for unions of records.
	// A step checks one value against one type.
	DefaultStepsMax = 2_000_000
)

// A parsed schema implements schema.Schema.
type parsed struct {
	text       string
	references []schema.Source
	canonical  string

	root       *Type
	referenced []*Type // the top-level type of each reference
	defined    []*Type // the named types that text defines
	flaw       error   // the first reason that the parser has found not to register the schema
}

// Parse is the schema.Parser for Avro. The names of the references do not matter: a schema refers to the types that they define.
func Parse(text string, references []schema.Source) (schema.Schema, error) {
	s, err := parse(text, references)
	if err != nil {
		return nil, err
	}
	return s, nil
}

func parse(text string, references []schema.Source) (*parsed, error) {
	p := parser{bareNameFirst: true}
	types, err := p.parseSources(text, references)
	if err != nil {
		return nil, err
	}
	for _, t := range p.redefined {
		if !sameDefinition(t, p.named[t.Name]) {
			return nil, fmt.Errorf("the type %.200q has two different definitions", t.Name)
		}
	}
	last := len(references)
	s := &parsed{text: text, references: references, root: types[last], referenced: types[:last], defined: p.defined, flaw: p.flaw}
	if s.root.IsNamed() { // a reference's definition wins over an equal one
		s.root = p.named[s.root.Name]
	}
	s.canonical, err = newPrinter(s.referenced).print(s.root)
	return s, err
}

// ParseType returns the top-level type of a schema, for decoding and encoding. Beyond what Parse accepts, it accepts two different
// definitions of one name. The caller must bound the depth of a walk, since a chain of named types can be as long as the text allows.
func ParseType(text string, references []schema.Source) (*Type, error) {
	types, err := new(parser).parseSources(text, references)
	if err != nil {
		return nil, err
	}
	return types[len(references)], nil
}

func (s *parsed) Canonical() string { return s.canonical }

// Formatted knows the format "resolved", which has the definitions of the references in place of their names.
func (s *parsed) Formatted(format string) (string, error) {
	if !strings.EqualFold(format, "resolved") {
		return s.canonical, nil
	}
	return newPrinter(nil).print(s.root)
}
