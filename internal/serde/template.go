package serde

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A template is JSON with a placeholder for each field of a schema, for a user to fill in. It has one item in each list, and takes the
// first of several alternatives. Where a type contains itself, the template has null or an empty list.
type template struct {
	text []byte
	open map[any]bool // the types that are being written
}

// templateBytesMax bounds a template, whose size can be exponential in the size of its schema. keeps I2
const templateBytesMax = 64 << 10

func newTemplate() *template { return &template{open: map[any]bool{}} }

func (t *template) write(text string) { t.text = append(t.text, text...) }

func (t *template) writeName(name string) { t.text = appendName(t.text, name) }

// mustSkip reports whether a type must not be expanded, because it contains itself, or the template is too deep or too large.
func (t *template) mustSkip(typ any) bool {
	return t.open[typ] || len(t.open) > nestingMax || len(t.text) > templateBytesMax
}

func (s *avroSchema) template(string) ([]byte, error) {
	t := newTemplate()
	t.writeAvro(s.root)
	return t.text, nil
}

func (t *template) writeAvro(typ *avroType) {
	if t.mustSkip(typ) {
		t.write("null")
		return
	}
	t.open[typ] = true
	defer delete(t.open, typ)
	_, isTime := avroTimeTypes[typ.logical]
	switch {
	case isTime:
		t.text = typ.appendJSON(t.text, int64(0))
	case typ.isDecimal():
		t.write("0")
	case typ.Kind == "fixed":
		t.text = typ.appendJSON(t.text, make([]byte, min(typ.Size, templateBytesMax)))
	case typ.Kind == "enum" && len(typ.Symbols) > 0:
		t.text = appendString(t.text, typ.Symbols[0])
	case typ.Kind == "array":
		t.write("[")
		if !t.mustSkip(typ.item) {
			t.writeAvro(typ.item)
		}
		t.write("]")
	case typ.Kind == "union":
		if i := slices.IndexFunc(typ.branches, func(b *avroType) bool { return b.Kind != "null" && !t.mustSkip(b) }); i >= 0 {
			t.writeAvro(typ.branches[i])
		} else {
			t.write("null")
		}
	case typ.Kind == "record":
		t.write("{")
		for _, f := range typ.fields {
			t.writeName(f.name)
			t.writeAvro(f.typ)
		}
		t.write("}")
	default:
		zeros := map[string]string{"null": "null", "boolean": "false", "string": `""`, "bytes": `""`, "map": "{}"}
		t.write(cmp.Or(zeros[typ.Kind], "0"))
	}
}

func (s *protobufSchema) template(message string) ([]byte, error) {
	m, err := s.findMessage(message)
	if err != nil {
		return nil, err
	}
	t := newTemplate()
	t.writeProtobuf(m.descriptor)
	return t.text, nil
}

func (t *template) writeProtobuf(message protoreflect.MessageDescriptor) {
	if hasSpecialJSON(message) {
		text, _ := appendSpecialJSON(nil, dynamicpb.NewMessage(message))
		t.write(cmp.Or(string(text), "null"))
		return
	}
	if !t.canExpand(message) {
		t.write("null")
		return
	}
	t.open[message] = true
	defer delete(t.open, message)
	t.write("{")
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		if oneof := f.ContainingOneof(); oneof != nil && oneof.Fields().Get(0) != f {
			continue
		}
		t.writeName(f.TextName())
		switch {
		case f.IsList() && f.Message() != nil && t.canExpand(f.Message()):
			t.write("[")
			t.writeProtobuf(f.Message())
			t.write("]")
		case f.IsList() || f.IsMap() || f.Message() == nil:
			t.text = (&protobufPrinter{textMax: outputMax}).appendField(t.text, f, dynamicpb.NewMessage(message).Get(f), 0)
		default:
			t.writeProtobuf(f.Message())
		}
	}
	t.write("}")
}

// canExpand reports whether the template can list the fields of a message. The fields of an Any depend on its content.
func (t *template) canExpand(message protoreflect.MessageDescriptor) bool {
	return !t.mustSkip(message) && message.FullName() != wellKnownPrefix+"Any"
}
