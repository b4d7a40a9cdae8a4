package serde

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A messageLayout has what validation needs of a descriptor, whose own methods are too slow to call for each field of each record.
type messageLayout struct {
	fields   []*fieldLayout // by ascending number
	required []string
}

type fieldLayout struct {
	name    string
	number  protowire.Number
	kind    protoreflect.Kind
	wire    protowire.Type
	message *messageLayout // of a message, a map or a group

	canBePacked, needsUTF8, isRequired bool
	requiredIndex                      int
	requiredEnum                       protoreflect.EnumDescriptor // a reader takes any other number for an unknown field
}

// These stand for what the schema does not declare.
var (
	unknownField   fieldLayout
	unknownMessage messageLayout
)

func (m *messageLayout) field(number protowire.Number) *fieldLayout {
	if int(number) <= len(m.fields) && m.fields[number-1].number == number { // most messages count from 1 without a gap
		return m.fields[number-1]
	}
	compare := func(f *fieldLayout, n protowire.Number) int { return cmp.Compare(f.number, n) }
	if i, found := slices.BinarySearchFunc(m.fields, number, compare); found {
		return m.fields[i]
	}
	return &unknownField
}

type layoutBuilder struct {
	schema    *protobufSchema
	built     map[protoreflect.MessageDescriptor]*messageLayout
	byIndexes map[string][]*messageLayout
}

func newProtobufValidator(s *protobufSchema) protobufValidator {
	const firstInFull = "\x02\x00" // the indexes [0], without their short form
	b := layoutBuilder{s, map[protoreflect.MessageDescriptor]*messageLayout{}, map[string][]*messageLayout{}}
	b.index(s.file.Messages(), nil, s.declared)
	b.index(s.file.Messages(), nil, listOf)
	b.byIndexes[firstInFull] = b.byIndexes["\x00"]
	return protobufValidator{b.byIndexes}
}

// index adds messages and those inside them, under the indexes that one way of counting gives them.
func (b layoutBuilder) index(
	messages protoreflect.MessageDescriptors, parent []int, count func(protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor,
) {
	for i, d := range count(messages) {
		indexes := append(slices.Clip(parent), i)
		key := string(appendIndexes(nil, indexes))
		if m := b.message(d); b.schema.canBeRecord(d) && !slices.Contains(b.byIndexes[key], m) {
			b.byIndexes[key] = append(b.byIndexes[key], m)
		}
		b.index(d.Messages(), indexes, count)
	}
}

func (b layoutBuilder) message(d protoreflect.MessageDescriptor) *messageLayout {
	if m := b.built[d]; m != nil || d == nil {
		return m
	}
	m := &messageLayout{}
	b.built[d] = m
	for i := range d.Fields().Len() {
		b.addField(m, d.Fields().Get(i))
	}
	b.schema.types.RangeExtensionsByMessage(d.FullName(), func(extension protoreflect.ExtensionType) bool {
		b.addField(m, extension.TypeDescriptor())
		return true
	})
	slices.SortFunc(m.fields, func(x, y *fieldLayout) int { return cmp.Compare(x.number, y.number) })
	return m
}

func (b layoutBuilder) addField(m *messageLayout, d protoreflect.FieldDescriptor) {
	f := &fieldLayout{name: string(d.Name()), number: d.Number(), kind: d.Kind(), wire: wireTypeOf(d.Kind())}
	f.message = b.message(d.Message())
	f.canBePacked = d.IsList() && f.wire != protowire.BytesType && f.wire != protowire.StartGroupType
	if text, ok := d.(interface{ EnforceUTF8() bool }); ok && f.kind == protoreflect.StringKind {
		f.needsUTF8 = text.EnforceUTF8()
	}
	if d.Cardinality() == protoreflect.Required {
		f.isRequired, f.requiredIndex = true, len(m.required)
		f.requiredEnum = d.Enum()
		m.required = append(m.required, f.name)
	}
	m.fields = append(m.fields, f)
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
