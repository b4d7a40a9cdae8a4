package serde

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// renamedVersionsMax bounds the versions of a subject that are searched for renamed fields.
const renamedVersionsMax = 1000

// renames knows the names that the versions of a type give one of its fields: an Avro field's name and its aliases, or the names
// of a number in a Protobuf message. They say nothing about another type's field of the same name.
type renames struct {
	protobuf    map[protobufName]bool
	avroRecords synonyms[string]
	avroAliases map[avroAlias]bool
	avroFields  synonyms[avroName] // made of the two above

	schemas  map[schemaRef]bool
	subjects map[string]bool
}

type protobufName struct {
	message protoreflect.FullName
	number  protoreflect.FieldNumber
	name    string
}

// An avroName has its record's name without the namespace, which Avro ignores when it matches the records of two versions.
type avroName struct{ record, field string }

type avroAlias struct {
	avroName
	alias string
}

// synonyms leads from a name to another one with the same meaning.
type synonyms[T comparable] map[T]T

// last returns the name that stands for all those with one meaning.
func (s synonyms[T]) last(name T) T {
	for {
		next, has := s[name]
		if !has {
			return name
		}
		name = next
	}
}

func (s synonyms[T]) join(a, b T) {
	if a, b = s.last(a), s.last(b); a != b {
		s[a] = b
	}
}

func newRenames() *renames {
	return &renames{
		protobuf: map[protobufName]bool{}, avroRecords: synonyms[string]{}, avroAliases: map[avroAlias]bool{},
		avroFields: synonyms[avroName]{}, schemas: map[schemaRef]bool{}, subjects: map[string]bool{},
	}
}

// callsAvro reports whether some version of a record has a name for one of its fields.
func (n *renames) callsAvro(t *avroType, field, name string) bool {
	record := n.avroRecords.last(unqualified(t.Name))
	return n.avroFields.last(avroName{record, field}) == n.avroFields.last(avroName{record, name})
}

// callsProtobuf reports whether some version of a field's message has a name for it.
func (n *renames) callsProtobuf(f protoreflect.FieldDescriptor, name string) bool {
	return f.TextName() == name || n.protobuf[protobufName{f.ContainingMessage().FullName(), f.Number(), name}]
}

func unqualified(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// learn reads the schema of a value, and the other versions of its subjects. A JSON Schema cannot say that a field was renamed.
func (n *renames) learn(ctx context.Context, r *Registry, ref schemaRef, own codec, f Field) error {
	if n.schemas[ref] || own.format() == JSONSchema {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	subjects, err := r.subjectsOf(limited, ref)
	if err != nil {
		return err
	}
	if len(subjects) == 0 {
		subjects = []string{f.Subject(f.Topic)}
	}
	for _, subject := range slices.DeleteFunc(subjects, func(subject string) bool { return n.subjects[subject] }) {
		versions, err := r.latestVersions(ctx, subject, renamedVersionsMax)
		if err != nil {
			return fmt.Errorf("looking for other names of its fields: %w", err)
		}
		for _, v := range versions {
			n.add(v.codec)
		}
		n.subjects[subject] = true
	}
	n.add(own)
	n.schemas[ref] = true
	clear(n.avroFields) // a record may have got another name
	for a := range n.avroAliases {
		record := n.avroRecords.last(a.record)
		n.avroFields.join(avroName{record, a.alias}, avroName{record, a.field})
	}
	return nil
}

func (n *renames) add(c codec) {
	switch s := c.(type) {
	case *avroSchema:
		n.addAvro(s.root, map[*avroType]bool{})
	case *protobufSchema:
		n.addMessages(s.file.Messages(), map[protoreflect.FullName]bool{})
	}
}

func (n *renames) addAvro(t *avroType, seen map[*avroType]bool) {
	if t == nil || seen[t] {
		return
	}
	seen[t] = true
	for _, alias := range t.Aliases() {
		n.avroRecords.join(unqualified(alias), unqualified(t.Name))
	}
	for i, f := range t.fields {
		for _, alias := range t.Fields[i].Aliases() {
			n.avroAliases[avroAlias{avroName{unqualified(t.Name), f.name}, alias}] = true
		}
		n.addAvro(f.typ, seen)
	}
	for _, branch := range t.branches {
		n.addAvro(branch, seen)
	}
	n.addAvro(t.item, seen)
}

func (n *renames) addMessages(messages protoreflect.MessageDescriptors, seen map[protoreflect.FullName]bool) {
	for i := range messages.Len() {
		n.addMessage(messages.Get(i), seen)
	}
}

func (n *renames) addMessage(m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) {
	if m == nil || seen[m.FullName()] {
		return
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		n.protobuf[protobufName{m.FullName(), f.Number(), f.TextName()}] = true
		n.addMessage(f.Message(), seen)
	}
	n.addMessages(m.Messages(), seen)
}
