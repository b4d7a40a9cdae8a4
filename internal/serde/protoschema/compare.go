package protoschema

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A comparison finds what Confluent's registry holds against a reader's schema. It pairs messages and oneofs by name, and fields by
// number. Like that registry, it ignores groups, extensions, services, options, the values of enums, and the order of messages.
type comparison struct {
	writer, reader *file
	direction      schema.Direction
	budget         *schema.Budget
	// imported has the pairs of messages from references that are or were compared, and whether they are incompatible.
	imported map[[2]*message]bool
	found    []schema.Incompatibility
	err      error
}

// The steps that a comparison spends on a member of a message, and on a finding.
const (
	memberSteps  = 1
	findingSteps = 20
)

func compare(writer, reader *protoSchema, d schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error) {
	c := &comparison{writer: writer.file, reader: reader.file, direction: d, budget: b, imported: map[[2]*message]bool{}}
	if writer.file.pkg != reader.file.pkg {
		c.packageChanged()
	}
	c.messages(side{&writer.file.top, writer.names().top}, side{&reader.file.top, reader.names().top})
	if c.err != nil {
		return nil, c.err
	}
	return c.found, nil
}

// A side is a message of the writer or of the reader, with the scope in which its fields name their types.
type side struct {
	*message
	scope *symbol
}

func (s side) nested(m *message) side { return side{m, s.scope.children[m.name]} }

func (c *comparison) spend(steps int) bool {
	c.err = cmp.Or(c.err, c.budget.Spend(steps))
	return c.err == nil
}

// indexBy returns items by their keys. Of two with one key, the later one counts.
func indexBy[K comparable, T any](items []T, key func(T) K) map[K]T {
	index := make(map[K]T, len(items))
	for _, item := range items {
		index[key(item)] = item
	}
	return index
}

func numberOf(f *field) int64 { return f.number }

func (c *comparison) messages(w, r side) {
	if !c.spend(memberSteps * (1 + w.countMembers() + r.countMembers())) {
		return
	}
	c.oneofs(w, r)
	c.fields(w, r)
	nameOf := func(m *message) string { return m.name }
	written, read := indexBy(w.messages, nameOf), indexBy(r.messages, nameOf)
	for _, m := range w.messages {
		switch {
		case written[m.name] != m:
		case read[m.name] != nil:
			c.messages(w.nested(m), r.nested(read[m.name]))
		case !m.isMapEntry():
			c.messageRemoved(w.nested(m))
		}
	}
}

func (m *message) countMembers() int {
	count := len(m.fields) + len(m.oneofs) + len(m.messages)
	for _, o := range m.oneofs {
		count += len(o.fields)
	}
	return count
}

func (m *message) oneofFields() []*field {
	return slices.Concat(mapped(m.oneofs, func(o *oneof) []*field { return o.fields })...)
}

// fields compares the fields that are outside of oneofs.
func (c *comparison) fields(w, r side) {
	written, read, readInOneof := indexBy(w.fields, numberOf), indexBy(r.fields, numberOf), indexBy(r.oneofFields(), numberOf)
	for _, f := range w.fields {
		if readInOneof[f.number] != nil {
			delete(written, f.number)
		}
		switch {
		case written[f.number] != f:
		case read[f.number] != nil:
			c.field(fieldPair{w, r, f, read[f.number]})
		case f.label == "required":
			c.requiredFieldRemoved(w, f)
		}
	}
	for _, f := range r.fields {
		if read[f.number] == f && written[f.number] == nil && f.label == "required" {
			c.requiredFieldAdded(r, f)
		}
	}
}

func (c *comparison) oneofs(w, r side) {
	nameOf := func(o *oneof) string { return o.name }
	writtenOneofs, readOneofs := indexBy(w.oneofs, nameOf), indexBy(r.oneofs, nameOf)
	written, writtenInOneof := indexBy(w.fields, numberOf), indexBy(w.oneofFields(), numberOf)
	for _, o := range r.oneofs {
		var moved, stayed []*field
		for _, f := range o.fields {
			if written[f.number] != nil {
				moved = append(moved, f)
				delete(written, f.number)
			} else if writtenInOneof[f.number] != nil {
				stayed = append(stayed, f)
			}
		}
		if len(moved) > 1 {
			c.movedToOneof("MULTIPLE_FIELDS_MOVED_TO_ONEOF", r, o, moved[0], moved[1])
		} else if len(moved) == 1 && len(stayed) > 0 {
			c.movedToOneof("FIELD_MOVED_TO_EXISTING_ONEOF", r, o, moved[0], stayed[0])
		}
	}
	for _, o := range w.oneofs {
		if writtenOneofs[o.name] != o || readOneofs[o.name] == nil {
			continue
		}
		written, read := indexBy(o.fields, numberOf), indexBy(readOneofs[o.name].fields, numberOf)
		for _, f := range o.fields {
			if read[f.number] == nil {
				c.oneofFieldRemoved(w, o, f)
			} else if written[f.number] == f {
				c.field(fieldPair{w, r, f, read[f.number]})
			}
		}
	}
}

// A fieldPair is the writer's and the reader's field with one number.
type fieldPair struct {
	w, r          side
	written, read *field
}

// A fieldType is a type as far as it matters for reading.
type fieldType struct {
	encoding string    // set for a scalar or an enum; types with the same encoding read each other's values
	entry    *mapEntry // set for a map
	isNamed  bool      // it is a message or an unknown type
	name     string
	message  *symbol
}

func (t fieldType) isNumeric() bool { return t.encoding != "" && t.encoding != "bytes" }

var encodings = map[string]string{
	"int32": "varint", "int64": "varint", "uint32": "varint", "uint64": "varint", "bool": "varint", "sint32": "zigzag", "sint64": "zigzag",
	"fixed32": "fixed32", "sfixed32": "fixed32", "fixed64": "fixed64", "sfixed64": "fixed64", "float": "float", "double": "double",
	"string": "bytes", "bytes": "bytes",
}

func (c *comparison) typeOf(scope *symbol, key, name string) fieldType {
	if key != "" {
		return fieldType{entry: &mapEntry{key, name}}
	}
	if isScalar(name) {
		return fieldType{encoding: encodings[name]}
	}
	if !c.spend(scope.findSteps(name)) {
		return fieldType{}
	}
	switch t := scope.findType(name); {
	case t == nil:
		return fieldType{isNamed: true, name: name}
	case t.message == nil:
		return fieldType{encoding: "varint"}
	case t.entry != nil:
		return fieldType{entry: t.entry}
	default:
		return fieldType{isNamed: true, name: name, message: t}
	}
}

func (c *comparison) field(p fieldPair) {
	w, r := c.typeOf(p.w.scope, p.written.keyType, p.written.typ), c.typeOf(p.r.scope, p.read.keyType, p.read.typ)
	c.types(p, w, r, false)
	labelsDiffer := p.written.label != "" && p.read.label != "" && p.written.label != p.read.label
	if labelsDiffer && w.isNumeric() && w.encoding == r.encoding {
		c.labelChanged(p)
	}
}

// types compares the types of two fields, or of their keys or values if they are maps.
func (c *comparison) types(p fieldPair, w, r fieldType, inMap bool) {
	switch {
	case !c.spend(memberSteps):
	case w.encoding != "" && r.encoding != "":
		if w.encoding != r.encoding {
			c.typeChanged("FIELD_SCALAR_KIND_CHANGED", p)
		}
	case w.entry != nil && r.entry != nil:
		if inMap { // no map has maps, but an entry can name itself
			return
		}
		c.types(p, c.typeOf(p.w.scope, "", w.entry.key), c.typeOf(p.r.scope, "", r.entry.key), true)
		c.types(p, c.typeOf(p.w.scope, "", w.entry.value), c.typeOf(p.r.scope, "", r.entry.value), true)
	case !w.isNamed || !r.isNamed:
		c.typeChanged("FIELD_KIND_CHANGED", p)
	case w.message == nil || r.message == nil:
		if w.name != r.name {
			c.typeChanged("FIELD_NAMED_TYPE_CHANGED", p)
		}
	case w.message.localName() != r.message.localName():
		c.typeChanged("FIELD_NAMED_TYPE_CHANGED", p)
	case c.importedDiffer(w.message, r.message):
		c.importedTypeChanged(p)
	}
}

// importedDiffer compares two messages with one name, unless that is done anyway because the schemas themselves declare both.
func (c *comparison) importedDiffer(w, r *symbol) bool {
	areOwn := w.file == c.writer && r.file == c.reader
	if areOwn || w.message == r.message {
		return false
	}
	pair := [2]*message{w.message, r.message}
	if _, isKnown := c.imported[pair]; !isKnown {
		before := len(c.found)
		c.imported[pair] = false // for a message that contains itself
		c.messages(side{w.message, w}, side{r.message, r})
		c.imported[pair] = len(c.found) > before
	}
	return c.imported[pair]
}
