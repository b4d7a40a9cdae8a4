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

// fieldNames knows which names mean the same field: those that differ only in case, an Avro field's name and its aliases, and the
// names that the versions of a Protobuf message give one number. It does not know where in a value a name was replaced.
type fieldNames struct {
	// sameAs leads from a name in lower case, or from the number of a Protobuf field, to another one of that field.
	sameAs   map[string]string
	schemas  map[schemaRef]bool
	subjects map[string]bool
}

func newFieldNames() *fieldNames {
	return &fieldNames{sameAs: map[string]string{}, schemas: map[schemaRef]bool{}, subjects: map[string]bool{}}
}

func (n *fieldNames) same(a, b string) bool {
	return strings.EqualFold(a, b) || (len(n.sameAs) > 0 && n.last(a) == n.last(b))
}

// last returns the name that stands for all those of a field.
func (n *fieldNames) last(name string) string {
	for name = strings.ToLower(name); n.sameAs[name] != ""; {
		name = n.sameAs[name]
	}
	return name
}

func (n *fieldNames) join(a, b string) {
	if a, b = n.last(a), n.last(b); a != b {
		n.sameAs[a] = b
	}
}

// learn reads the schema of a value, and the other versions of its subjects. A JSON Schema cannot say that a field was renamed.
func (n *fieldNames) learn(ctx context.Context, r *Registry, ref schemaRef, own codec, f Field) error {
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
	return nil
}

func (n *fieldNames) add(c codec) {
	switch s := c.(type) {
	case *avroSchema:
		n.addAvro(s.root, map[*avroType]bool{})
	case *protobufSchema:
		n.addMessages(s.file.Messages(), map[protoreflect.FullName]bool{})
	}
}

func (n *fieldNames) addAvro(t *avroType, seen map[*avroType]bool) {
	if t == nil || seen[t] {
		return
	}
	seen[t] = true
	for i, f := range t.fields {
		for _, alias := range t.Fields[i].Aliases() {
			n.join(alias, f.name)
		}
		n.addAvro(f.typ, seen)
	}
	for _, branch := range t.branches {
		n.addAvro(branch, seen)
	}
	n.addAvro(t.item, seen)
}

func (n *fieldNames) addMessages(messages protoreflect.MessageDescriptors, seen map[protoreflect.FullName]bool) {
	for i := range messages.Len() {
		n.addMessage(messages.Get(i), seen)
	}
}

func (n *fieldNames) addMessage(m protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) {
	if m == nil || seen[m.FullName()] {
		return
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		n.join(fmt.Sprint(m.FullName(), " = ", f.Number()), string(f.Name()))
		n.addMessage(f.Message(), seen)
	}
	n.addMessages(m.Messages(), seen)
}
