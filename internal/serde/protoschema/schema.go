package protoschema

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/quire-log/quire/internal/serde/schema"
)

var errEmpty = errors.New("the schema is empty")

type protoSchema struct {
	file      *file
	canonical string
	// names is made on first use, because most schemas are only printed.
	names func() *names
}

// Parse parses the text of a .proto file, or a FileDescriptorProto in base 64. It is a schema.Parser.
func Parse(text string, references []schema.Source) (schema.Schema, error) {
	f, err := parseFile(text)
	if err != nil {
		return nil, err
	}
	canonical, err := printFile(f)
	if err != nil {
		return nil, err
	}
	imported := make([]namedFile, len(references))
	for i, r := range references {
		imported[i].path = r.Name
		if imported[i].file, err = parseFile(r.Text); err != nil {
			return nil, fmt.Errorf("in the reference %s: %w", r.Name, err)
		}
	}
	return &protoSchema{f, canonical, sync.OnceValue(func() *names { return newNames(f, imported) })}, nil
}

func parseFile(text string) (*file, error) {
	descriptor, err := decodeDescriptor(text)
	if err != nil {
		return nil, err
	}
	if descriptor == nil {
		return parseText(text)
	}
	f, err := fromDescriptor(descriptor)
	if err != nil {
		return nil, err
	}
	if text, err = printFile(f); err != nil {
		return nil, err
	}
	if f, err = parseText(text); err != nil { // keeps I1
		return nil, fmt.Errorf("the descriptor has a name or a default that a .proto file cannot have: in its text, %w", err)
	}
	f.refusal = nil // a default such as 1e+20 is refused only in a text
	return f, nil
}

func (s *protoSchema) Canonical() string { return s.canonical }

func (s *protoSchema) Validate() error {
	if s.file.refusal != nil {
		return s.file.refusal
	}
	if s.canonical == "" {
		return errEmpty
	}
	if err := checkUniqueNames(s.file); err != nil {
		return err
	}
	if _, err := normalize(s.file, s.names()); err != nil { // it resolves the names of types
		return err
	}
	return checkReadable(s.canonical)
}

// checkUniqueNames refuses two declarations of one name. Confluent's registry does so only at the top of the file.
func checkUniqueNames(f *file) (err error) {
	seen := map[string]bool{}
	declare := func(at position, name string) {
		if seen[name] && err == nil {
			err = at.errorf("%s is declared twice", name)
		}
		seen[name] = true
	}
	for _, m := range f.top.messages {
		declare(m.position, m.name)
	}
	for _, e := range f.top.enums {
		declare(e.position, e.name)
	}
	clear(seen)
	for _, s := range f.services {
		declare(s.position, s.name)
	}
	return err
}

// checkReadable refuses a text that a registry could store but not read again.
func checkReadable(text string) error {
	if _, err := parseText(text); err != nil {
		return fmt.Errorf("the schema cannot be read in the form that a registry stores: %w", err)
	}
	return nil
}

func (s *protoSchema) Normalized() (string, error) {
	f, err := normalize(s.file, s.names())
	if err != nil {
		return "", err
	}
	text, err := printFile(f)
	if err != nil {
		return "", err
	}
	if text == "" {
		return "", errEmpty
	}
	return text, checkReadable(text)
}

func (s *protoSchema) Formatted(format string) (string, error) {
	switch strings.ToLower(format) {
	case "serialized":
		return serialize(s.file, s.names())
	case "ignore_extensions":
		return printWithoutExtensions(s.file)
	}
	return s.canonical, nil
}

func (s *protoSchema) Compare(earlier schema.Schema, d schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error) {
	writer, reader := earlier.(*protoSchema), s
	if d == schema.Forward {
		writer, reader = reader, writer
	}
	return compare(writer, reader, d, b)
}
