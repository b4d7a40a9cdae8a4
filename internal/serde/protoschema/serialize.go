package protoschema

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// serialize returns a file's descriptor in base 64.
func serialize(f *file, names *names) (string, error) {
	d, err := describe(f, names)
	if err != nil {
		return "", err
	}
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(d)
	return base64.StdEncoding.EncodeToString(raw), err
}

// describe returns a file's descriptor, as Confluent's registry makes it. Type names stay as they were written, the entries
// of maps follow the declared messages, and groups and imports that do not exist are left out.
func describe(f *file, names *names) (*descriptorpb.FileDescriptorProto, error) {
	if f.edition != "" {
		return nil, f.refusal
	}
	w := &descriptorWriter{isProto3: f.syntax == "proto3"}
	top := w.message(names.top, &message{messages: f.top.messages, enums: f.top.enums, extends: f.top.extends})
	d := &descriptorpb.FileDescriptorProto{
		Name: new("default"), Package: unlessEmpty(f.pkg), Syntax: unlessEmpty(f.syntax),
		MessageType: top.NestedType, EnumType: top.EnumType, Extension: top.Extension, Service: mapped(f.services, w.service),
		Options: optionsOf(w, &descriptorpb.FileOptions{}, f.top.options),
	}
	for _, same := range groupBy(publicLast(f.imports), func(i importDecl) string { return i.path }) {
		if last := same[len(same)-1]; names.files[last.path] != nil {
			if last.isPublic {
				d.PublicDependency = append(d.PublicDependency, int32(len(d.Dependency)))
			}
			d.Dependency = append(d.Dependency, last.path)
		}
	}
	return d, w.err
}

func unlessEmpty(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

type descriptorWriter struct {
	repeatedBytes int // the size of the options that are repeated for each range of a statement
	isProto3      bool
	err           error // the first one
}

// optionsOf fills and returns m, or returns nil if no option is kept.
func optionsOf[M proto.Message](w *descriptorWriter, m M, options []option) (none M) {
	if len(options) == 0 {
		return none
	}
	w.err = cmp.Or(w.err, writeOptions(m.ProtoReflect(), options))
	if proto.Size(m) == 0 {
		return none
	}
	return m
}

func (w *descriptorWriter) message(scope *symbol, m *message) *descriptorpb.DescriptorProto {
	d := &descriptorpb.DescriptorProto{
		Name: &m.name, Options: optionsOf(w, &descriptorpb.MessageOptions{}, m.options), EnumType: mapped(m.enums, w.enum),
	}
	for _, nested := range m.messages {
		d.NestedType = append(d.NestedType, w.message(scope.children[nested.name], nested))
	}
	for _, o := range m.oneofs {
		for _, f := range o.fields {
			fd := w.field(scope, f)
			fd.Label, fd.OneofIndex = descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(), new(int32(len(d.OneofDecl)))
			d.Field = append(d.Field, fd)
		}
		d.OneofDecl = append(d.OneofDecl, w.oneof(o))
	}
	for _, f := range m.fields {
		fd := w.field(scope, f)
		if f.keyType != "" {
			entry := w.mapEntry(scope, f)
			fd.Label, fd.Type, fd.TypeName = descriptorpb.FieldDescriptorProto_LABEL_REPEATED.Enum(), nil, entry.Name
			d.NestedType = append(d.NestedType, entry)
		}
		if w.isProto3 && f.label == "optional" {
			fd.Proto3Optional, fd.OneofIndex = new(true), new(int32(len(d.OneofDecl)))
			d.OneofDecl = append(d.OneofDecl, w.oneof(&oneof{name: "_" + f.name}))
		}
		d.Field = append(d.Field, fd)
	}
	for _, x := range m.extends {
		for _, f := range x.fields {
			fd := w.field(scope, f)
			fd.Extendee = &x.extendee
			d.Extension = append(d.Extension, fd)
		}
	}
	w.addRanges(d, m)
	return d
}

func (w *descriptorWriter) oneof(o *oneof) *descriptorpb.OneofDescriptorProto {
	options := cmp.Or(optionsOf(w, &descriptorpb.OneofOptions{}, o.options), &descriptorpb.OneofOptions{})
	return &descriptorpb.OneofDescriptorProto{Name: &o.name, Options: options}
}

func (w *descriptorWriter) addRanges(d *descriptorpb.DescriptorProto, m *message) {
	for _, reserved := range m.reserved {
		d.ReservedName = append(d.ReservedName, reserved.names...)
		for _, r := range reserved.ranges {
			d.ReservedRange = append(d.ReservedRange,
				&descriptorpb.DescriptorProto_ReservedRange{Start: new(int32(r.first)), End: new(int32(r.last + 1))})
		}
	}
	for _, x := range m.extensionRanges {
		options := cmp.Or(optionsOf(w, &descriptorpb.ExtensionRangeOptions{}, x.options), &descriptorpb.ExtensionRangeOptions{})
		if w.repeatedBytes += proto.Size(options) * len(x.ranges); w.repeatedBytes > textBytesMax {
			w.err = errLongText
			return
		}
		for _, r := range x.ranges {
			d.ExtensionRange = append(d.ExtensionRange,
				&descriptorpb.DescriptorProto_ExtensionRange{Start: new(int32(r.first)), End: new(int32(r.last + 1)), Options: options})
		}
	}
}

func (w *descriptorWriter) field(scope *symbol, f *field) *descriptorpb.FieldDescriptorProto {
	d := &descriptorpb.FieldDescriptorProto{
		Name: &f.name, Number: new(int32(f.number)), Options: optionsOf(w, &descriptorpb.FieldOptions{}, f.options),
	}
	if f.label != "" {
		label := descriptorpb.FieldDescriptorProto_Label_value["LABEL_"+strings.ToUpper(f.label)]
		d.Label = descriptorpb.FieldDescriptorProto_Label(label).Enum()
	}
	switch t := scope.findType(f.typ); {
	case isScalar(f.typ):
		d.Type = descriptorpb.FieldDescriptorProto_Type(descriptorpb.FieldDescriptorProto_Type_value["TYPE_"+strings.ToUpper(f.typ)]).Enum()
	case t == nil:
		if w.err == nil {
			w.err = f.errorf("the type %s is unknown", f.typ)
		}
	case t.message == nil:
		d.Type, d.TypeName = descriptorpb.FieldDescriptorProto_TYPE_ENUM.Enum(), &f.typ
	default:
		d.Type, d.TypeName = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(), &f.typ
	}
	if v, ok := findOption(f.options, "default"); ok {
		d.DefaultValue = &v.text
	}
	if v, ok := findOption(f.options, "json_name"); ok {
		d.JsonName = &v.text
	}
	return d
}

func (w *descriptorWriter) mapEntry(scope *symbol, f *field) *descriptorpb.DescriptorProto {
	return &descriptorpb.DescriptorProto{
		Name: new(entryName(f.name)), Options: &descriptorpb.MessageOptions{MapEntry: new(true)},
		Field: []*descriptorpb.FieldDescriptorProto{
			w.field(scope, &field{name: "key", number: 1, typ: f.keyType}),
			w.field(scope, &field{position: f.position, name: "value", number: 2, typ: f.typ}),
		},
	}
}

// entryName names the entry of a map. Unlike protoc, Confluent's registry changes the case only of a name that has an underscore.
func entryName(field string) string {
	words := strings.Split(field, "_")
	if len(words) > 1 {
		words = mapped(slices.DeleteFunc(words, func(word string) bool { return word == "" }), func(word string) string {
			return strings.ToUpper(word[:1]) + strings.ToLower(word[1:])
		})
	}
	return strings.Join(words, "") + "Entry"
}

func (w *descriptorWriter) enum(e *enum) *descriptorpb.EnumDescriptorProto {
	d := &descriptorpb.EnumDescriptorProto{Name: &e.name, Options: optionsOf(w, &descriptorpb.EnumOptions{}, e.options)}
	for _, v := range e.values {
		d.Value = append(d.Value, &descriptorpb.EnumValueDescriptorProto{
			Name: &v.name, Number: new(int32(v.number)), Options: optionsOf(w, &descriptorpb.EnumValueOptions{}, v.options),
		})
	}
	for _, reserved := range e.reserved {
		d.ReservedName = append(d.ReservedName, reserved.names...)
		for _, r := range reserved.ranges {
			d.ReservedRange = append(d.ReservedRange,
				&descriptorpb.EnumDescriptorProto_EnumReservedRange{Start: new(int32(r.first)), End: new(int32(r.last))})
		}
	}
	return d
}

func (w *descriptorWriter) service(s *service) *descriptorpb.ServiceDescriptorProto {
	d := &descriptorpb.ServiceDescriptorProto{Name: &s.name, Options: optionsOf(w, &descriptorpb.ServiceOptions{}, s.options)}
	for _, m := range s.methods {
		d.Method = append(d.Method, &descriptorpb.MethodDescriptorProto{
			Name: &m.name, InputType: &m.input, OutputType: &m.output, ClientStreaming: &m.streamsInput, ServerStreaming: &m.streamsOutput,
			Options: optionsOf(w, &descriptorpb.MethodOptions{}, m.options),
		})
	}
	return d
}
