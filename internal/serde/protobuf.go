package serde

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// builtInImports are the most used of the files that a registry knows without a reference, besides google/protobuf.
var builtInImports = map[string]string{
	"confluent/type/decimal.proto": `syntax = "proto3"; package confluent.type; message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }`,
	"confluent/meta.proto": `syntax = "proto3"; package confluent; import "google/protobuf/descriptor.proto";
		message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
		extend google.protobuf.FileOptions { Meta file_meta = 1088; } extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
		extend google.protobuf.FieldOptions { Meta field_meta = 1088; } extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
		extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`,
	"google/type/date.proto":      `syntax = "proto3"; package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`,
	"google/type/timeofday.proto": `syntax = "proto3"; package google.type; message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }`,
	"google/type/latlng.proto":    `syntax = "proto3"; package google.type; message LatLng { double latitude = 1; double longitude = 2; }`,
	"google/type/money.proto":     `syntax = "proto3"; package google.type; message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }`,
}

type protobufSchema struct {
	file  linker.File
	types linker.Resolver
	// widest is about the JSON of the message that has the most of it while it is empty.
	widest int
}

func compileProtobuf(ctx context.Context, sources []source) (codec, error) {
	root := sources[len(sources)-1].name
	resolve := func(name string) (protocompile.SearchResult, error) { // keeps I3
		text, known := builtInImports[name]
		if i := slices.IndexFunc(sources, func(s source) bool { return s.name == name }); i >= 0 {
			text, known = sources[i].text, true
		}
		if !known {
			return protocompile.SearchResult{}, fmt.Errorf("the schema has no reference named %s: %w", name, fs.ErrNotExist)
		}
		// Some serializers register the descriptor instead of the text.
		if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
			file := &descriptorpb.FileDescriptorProto{}
			err := proto.UnmarshalOptions{RecursionLimit: nestingMax}.Unmarshal(raw, file)
			if namesBytes(len(file.GetPackage()), file.MessageType, file.EnumType) > namesBytesMax {
				return protocompile.SearchResult{}, errLongNames
			}
			file.Name = &name
			nameFields(file.MessageType)
			return protocompile.SearchResult{Proto: file}, err
		}
		if strings.Contains(text, "map_entry") {
			file, err := withMapEntries(name, text)
			return protocompile.SearchResult{Proto: file}, err
		}
		return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(resolve)), MaxParallelism: 1}
	files, err := compiler.Compile(ctx, root)
	if err != nil {
		return nil, err
	}
	s := &protobufSchema{file: files[0], types: linker.ResolverFromFile(files[0])}
	s.measureFile(s.file, map[string]bool{})
	return s, nil
}

// withMapEntries parses a text that spells a map out as a message with the option map_entry, as one that was printed from a
// descriptor does. The compiler accepts that option only in a descriptor.
func withMapEntries(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	for messages := slices.Clone(parsed.FileDescriptorProto().MessageType); len(messages) > 0; messages = append(messages[1:], messages[0].NestedType...) {
		for _, o := range messages[0].GetOptions().GetUninterpretedOption() {
			if len(o.Name) == 1 && o.Name[0].GetNamePart() == "map_entry" {
				messages[0].Options = &descriptorpb.MessageOptions{MapEntry: new(o.GetIdentifierValue() == "true")}
			}
		}
	}
	return parsed.FileDescriptorProto(), nil
}

// nameFields adds the JSON names that generated code leaves out of its descriptors, and that the compiler demands.
func nameFields(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.Field {
			if f.JsonName == nil {
				words := strings.Split(f.GetName(), "_")
				for i, word := range words[1:] {
					words[i+1] = strings.ToUpper(word[:min(1, len(word))]) + word[min(1, len(word)):]
				}
				f.JsonName = new(strings.Join(words, ""))
			}
		}
		nameFields(m.NestedType)
	}
}

func (s *protobufSchema) measureFile(file protoreflect.FileDescriptor, seen map[string]bool) {
	if !seen[file.Path()] {
		seen[file.Path()] = true
		s.measure(file.Messages())
		for i := range file.Imports().Len() {
			s.measureFile(file.Imports().Get(i), seen)
		}
	}
}

func (s *protobufSchema) measure(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		m, width := messages.Get(i), 0
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			if width += len(f.Name()) + 8; f.Enum() != nil {
				longest := 0
				for k := range f.Enum().Values().Len() {
					longest = max(longest, len(f.Enum().Values().Get(k).Name()))
				}
				width += longest
			}
		}
		s.widest = max(s.widest, width)
		s.measure(m.Messages())
	}
}

func (*protobufSchema) format() Format { return Protobuf }

// A limitedResolver bounds how many values of the type Any are unpacked. Each may copy all that it holds. keeps I2
type limitedResolver struct {
	linker.Resolver
	left int
}

func (r *limitedResolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if r.left--; r.left < 0 {
		return nil, errTooLarge
	}
	return r.Resolver.FindMessageByURL(url)
}

func (s *protobufSchema) decode(payload []byte) ([]byte, error) {
	const messageWeight = 200 // a message takes two bytes at least
	indexes, payload, err := new(sr.ConfluentHeader).DecodeIndex(payload, nestingMax)
	if err != nil {
		return nil, fmt.Errorf("its message indexes are invalid: %w", err)
	}
	messages, kind := s.file.Messages(), protoreflect.MessageDescriptor(nil)
	for _, i := range indexes {
		if i < 0 || i >= messages.Len() {
			return nil, fmt.Errorf("the schema has no message %v", indexes)
		}
		kind = messages.Get(i)
		messages = kind.Messages()
	}
	if kind == nil || len(payload)/2*(messageWeight+s.widest) > 2*outputMax {
		return nil, errTooLarge
	}
	m, types := dynamicpb.NewMessage(kind), &limitedResolver{s.types, outputMax / max(len(payload), 1<<10)}
	if err := (proto.UnmarshalOptions{RecursionLimit: nestingMax, Resolver: types, AllowPartial: true}).Unmarshal(payload, m); err != nil {
		return nil, err
	}
	if lacking := withUnknownFields(m); lacking != "" {
		return nil, fmt.Errorf("it has fields that %s lacks", lacking)
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, AllowPartial: true, Resolver: types}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer // the library varies its white space on purpose
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// withUnknownFields names a message, at any depth, with fields that the JSON would leave out.
func withUnknownFields(m protoreflect.Message) (name protoreflect.FullName) {
	if len(m.GetUnknown()) > 0 {
		return m.Descriptor().FullName()
	}
	var visit func(v protoreflect.Value) bool
	visit = func(v protoreflect.Value) bool {
		switch v := v.Interface().(type) {
		case protoreflect.Message:
			name = withUnknownFields(v)
		case protoreflect.List:
			for i := 0; i < v.Len() && name == ""; i++ {
				visit(v.Get(i))
			}
		case protoreflect.Map:
			v.Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool { return visit(v) })
		}
		return name == ""
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool { return f.Message() == nil || visit(v) })
	return name
}

func (s *protobufSchema) encode(dst, text []byte, message string) ([]byte, error) {
	kind, indexes := findMessage(s.file.Messages(), message)
	if kind == nil && message == "" {
		return nil, errors.New("the schema has no message")
	} else if kind == nil {
		return nil, fmt.Errorf("the schema has no message %q", message)
	}
	m := dynamicpb.NewMessage(kind)
	if err := (protojson.UnmarshalOptions{Resolver: s.types, RecursionLimit: nestingMax}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	header, err := new(sr.ConfluentHeader).AppendEncode(nil, 0, indexes)
	if err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(append(dst, header[frameBytes:]...), m)
}

// findMessage returns the first message whose name ends with name, and the way to it.
func findMessage(messages protoreflect.MessageDescriptors, name string) (protoreflect.MessageDescriptor, []int) {
	for i := range messages.Len() {
		if m := messages.Get(i); name == "" || strings.HasSuffix("."+string(m.FullName()), "."+name) {
			return m, []int{i}
		}
	}
	for i := range messages.Len() {
		if m, indexes := findMessage(messages.Get(i).Messages(), name); m != nil {
			return m, append([]int{i}, indexes...)
		}
	}
	return nil, nil
}
