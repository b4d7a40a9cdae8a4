package protoschema

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// decodeDescriptor returns nil if the text is not base 64. The text of a .proto file that declares anything never is.
func decodeDescriptor(text string) (*descriptorpb.FileDescriptorProto, error) {
	raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "=\r\n"))
	if isBase64 := err == nil; !isBase64 {
		return nil, nil
	}
	d := &descriptorpb.FileDescriptorProto{}
	if err := (proto.UnmarshalOptions{RecursionLimit: BracketsMax, AllowPartial: true}).Unmarshal(raw, d); err != nil {
		return nil, fmt.Errorf("it is base 64, but not of a file descriptor: %w", err)
	}
	if namesBytes(len(d.GetPackage()), []*descriptorpb.DescriptorProto{TopOf(d)}, nil) > NamesBytesMax {
		return nil, ErrLongNames
	}
	return d, nil
}

// fromDescriptor makes the file that Confluent's registry makes of a descriptor. The entry of a map stays a nested message, a group
// becomes a field with a message, and an edition becomes proto2.
func fromDescriptor(d *descriptorpb.FileDescriptorProto) (*file, error) {
	r := &descriptorReader{isProto3: d.GetSyntax() == "proto3"}
	f := &file{pkg: d.GetPackage(), top: *r.message(TopOf(d)), services: mapped(d.Service, r.service)}
	f.top.options = r.options(d.Options)
	if d.GetSyntax() == "proto2" || r.isProto3 {
		f.syntax = d.GetSyntax()
	}
	modifiers := map[int]string{}
	for _, i := range d.WeakDependency {
		modifiers[int(i)] = "weak"
	}
	for _, i := range d.PublicDependency {
		modifiers[int(i)] = "public"
	}
	for i, path := range d.Dependency {
		if modifiers[i] != "weak" {
			f.imports = append(f.imports, importDecl{path, modifiers[i] == "public"})
		}
	}
	return f, r.err
}

type descriptorReader struct {
	isProto3 bool
	err      error // the first one
}

func (r *descriptorReader) options(m proto.Message) []option {
	options, err := readOptions(m.ProtoReflect())
	r.err = cmp.Or(r.err, err)
	return options
}

func (r *descriptorReader) message(d *descriptorpb.DescriptorProto) *message {
	m := &message{name: d.GetName(), options: r.options(d.Options)}
	m.messages, m.enums = mapped(d.NestedType, r.message), mapped(d.EnumType, r.enum)
	m.oneofs = mapped(d.OneofDecl, func(o *descriptorpb.OneofDescriptorProto) *oneof {
		return &oneof{name: o.GetName(), options: r.options(o.Options)}
	})
	for _, fd := range d.Field {
		switch f, i := r.field(fd), int(fd.GetOneofIndex()); {
		case fd.OneofIndex == nil || fd.GetProto3Optional():
			m.fields = append(m.fields, f)
		case i < 0 || i >= len(m.oneofs):
			r.err = cmp.Or(r.err, fmt.Errorf("the field %s.%s is in a oneof that does not exist", m.name, f.name))
		default:
			f.label = ""
			m.oneofs[i].fields = append(m.oneofs[i].fields, f)
		}
	}
	m.oneofs = slices.DeleteFunc(m.oneofs, func(o *oneof) bool { return len(o.fields) == 0 })
	reserved := reservation{names: d.ReservedName}
	for _, r := range d.ReservedRange {
		reserved.ranges = append(reserved.ranges, rangeOf(r.GetStart(), r.GetEnd()-1))
	}
	m.reserved = reserved.oneByOne()
	for _, x := range d.ExtensionRange {
		ranges := []numberRange{rangeOf(x.GetStart(), x.GetEnd()-1)}
		m.extensionRanges = append(m.extensionRanges, extensionRange{ranges, r.options(x.Options)})
	}
	for _, same := range groupBy(d.Extension, (*descriptorpb.FieldDescriptorProto).GetExtendee) {
		m.extends = append(m.extends, &extend{extendee: same[0].GetExtendee(), fields: mapped(same, r.field)})
	}
	return m
}

func rangeOf(first, last int32) numberRange {
	return numberRange{int64(first), int64(last), first == last}
}

func (r *descriptorReader) field(d *descriptorpb.FieldDescriptorProto) *field {
	f := &field{name: d.GetName(), number: int64(d.GetNumber()), typ: d.GetTypeName(), options: r.options(d.Options)}
	if f.typ == "" {
		f.typ = strings.ToLower(strings.TrimPrefix(d.GetType().String(), "TYPE_"))
	}
	if !r.isProto3 || d.GetProto3Optional() || d.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED {
		f.label = strings.ToLower(strings.TrimPrefix(d.GetLabel().String(), "LABEL_"))
	}
	if d.DefaultValue != nil {
		f.options = append(f.options, option{"default", value{text: d.GetDefaultValue()}})
	}
	if d.JsonName != nil {
		f.options = append(f.options, option{"json_name", value{text: d.GetJsonName()}})
	}
	f.options = fieldOptions(f.typ, f.options)
	return f
}

func (r *descriptorReader) enum(d *descriptorpb.EnumDescriptorProto) *enum {
	e := &enum{name: d.GetName(), options: r.options(d.Options)}
	for _, v := range d.Value {
		e.values = append(e.values, &enumValue{name: v.GetName(), number: int64(v.GetNumber()), options: r.options(v.Options)})
	}
	reserved := reservation{names: d.ReservedName}
	for _, r := range d.ReservedRange {
		reserved.ranges = append(reserved.ranges, rangeOf(r.GetStart(), r.GetEnd()))
	}
	e.reserved = reserved.oneByOne()
	return e
}

func (r *descriptorReader) service(d *descriptorpb.ServiceDescriptorProto) *service {
	s := &service{name: d.GetName(), options: r.options(d.Options)}
	for _, m := range d.Method {
		s.methods = append(s.methods, &method{
			name: m.GetName(), input: m.GetInputType(), output: m.GetOutputType(), options: r.options(m.Options),
			streamsInput: m.GetClientStreaming(), streamsOutput: m.GetServerStreaming(),
		})
	}
	return s
}
