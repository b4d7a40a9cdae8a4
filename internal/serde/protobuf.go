package serde

import (
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A protobufSchema is the codec of a Protobuf schema.
type protobufSchema struct {
	file  protoreflect.FileDescriptor // the file to which a record's message indexes refer
	types linker.Resolver
	// emptyJSONMax estimates the largest JSON that an empty message of the schema produces.
	emptyJSONMax int
	// explicitMapEntries has the files that declare the entry of a map as an ordinary message, by path.
	explicitMapEntries map[string]bool
}

// compileProtobuf compiles the last source. The others are the files that it imports.
func compileProtobuf(ctx context.Context, sources []source) (codec, error) {
	root := sources[len(sources)-1].name
	resolve := func(name string) (protocompile.SearchResult, error) { return resolveImport(sources, name) }
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(resolve)), MaxParallelism: 1}
	files, err := compiler.Compile(ctx, root)
	if err != nil {
		return nil, err
	}
	s := &protobufSchema{file: files[0], types: linker.ResolverFromFile(files[0]), explicitMapEntries: map[string]bool{}}
	s.measureFile(s.file, map[string]bool{})
	for _, src := range sources {
		_, err := base64.StdEncoding.DecodeString(src.text)
		isDescriptor := err == nil
		s.explicitMapEntries[src.name] = isDescriptor || mapEntryOption.MatchString(src.text)
	}
	// For a file that has only one public import and no messages, Java's serializer counts the messages of the imported file.
	for s.file.Messages().Len() == 0 && s.file.Imports().Len() == 1 && s.file.Imports().Get(0).IsPublic {
		s.file = s.file.Imports().Get(0).FileDescriptor
	}
	return s, nil
}

// resolveImport finds a file among a schema's sources and the built-in imports. It never reads the file system. keeps I3
func resolveImport(sources []source, name string) (protocompile.SearchResult, error) {
	text, known := builtInImports[name]
	if i := slices.IndexFunc(sources, func(s source) bool { return s.name == name }); i >= 0 && !isStandardImport(name) {
		text, known = sources[i].text, true
	}
	if !known {
		return protocompile.SearchResult{}, fmt.Errorf("the schema has no reference named %s: %w", name, fs.ErrNotExist)
	}
	// Some serializers register a descriptor in base 64 instead of the text.
	if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
		file := &descriptorpb.FileDescriptorProto{}
		err := proto.UnmarshalOptions{RecursionLimit: nestingMax}.Unmarshal(raw, file)
		if namesBytes(len(file.GetPackage()), file.MessageType, file.EnumType) > namesBytesMax {
			return protocompile.SearchResult{}, errLongNames
		}
		file.Name = &name
		addJSONNames(file.MessageType)
		return protocompile.SearchResult{Proto: file}, err
	}
	file, err := parseProtobuf(name, text)
	return protocompile.SearchResult{Proto: file}, err
}

// isStandardImport reports whether a file defines well-known types that have a JSON form of their own.
func isStandardImport(path string) bool {
	name, ok := strings.CutPrefix(path, "google/protobuf/")
	files := []string{"any.proto", "duration.proto", "field_mask.proto", "struct.proto", "timestamp.proto", "wrappers.proto"}
	return ok && slices.Contains(files, name)
}

var mapEntryOption = regexp.MustCompile(`\boption\s+map_entry\s*=`)

// parseProtobuf parses a schema as leniently as a registry does. The text may declare a map as a message with the option map_entry,
// which the compiler accepts only in a descriptor. It may also use custom options that it does not import. Those are dropped,
// since they do not affect the encoding.
func parseProtobuf(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, !mapEntryOption.MatchString(text), handler)
	if err != nil {
		return nil, err
	}
	file := parsed.FileDescriptorProto()
	return file, protorange.Range(file.ProtoReflect(), func(at protopath.Values) error {
		if m, ok := at.Index(-1).Value.Interface().(protoreflect.Message); ok {
			dropCustomOptions(m)
		}
		return nil
	})
}

// dropCustomOptions removes the custom options if m is the options of a descriptor, and otherwise does nothing.
// It also turns an uninterpreted map_entry option into the field MapEntry.
func dropCustomOptions(m protoreflect.Message) {
	field := m.Descriptor().Fields().ByName("uninterpreted_option")
	if field == nil || !m.Has(field) {
		return
	}
	list := m.Mutable(field).List()
	kept := 0
	for i := range list.Len() {
		option := list.Get(i).Message().Interface().(*descriptorpb.UninterpretedOption)
		ofMessage, isOfMessage := m.Interface().(*descriptorpb.MessageOptions)
		switch {
		case slices.ContainsFunc(option.Name, (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension):
		case isOfMessage && option.Name[0].GetNamePart() == "map_entry":
			ofMessage.MapEntry = new(option.GetIdentifierValue() == "true")
		default:
			list.Set(kept, list.Get(i))
			kept++
		}
	}
	list.Truncate(kept)
}

// addJSONNames adds the JSON names of fields. Generated code leaves them out of its descriptors, but the compiler requires them.
func addJSONNames(messages []*descriptorpb.DescriptorProto) {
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
		addJSONNames(m.NestedType)
	}
}

// measureFile raises emptyJSONMax to cover the messages of a file and of its imports.
func (s *protobufSchema) measureFile(file protoreflect.FileDescriptor, seen map[string]bool) {
	if seen[file.Path()] {
		return
	}
	seen[file.Path()] = true
	s.measureMessages(file.Messages())
	for i := range file.Imports().Len() {
		s.measureFile(file.Imports().Get(i), seen)
	}
}

func (s *protobufSchema) measureMessages(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		m := messages.Get(i)
		jsonBytes := 0
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			jsonBytes += len(f.Name()) + 8
			if f.Enum() != nil {
				jsonBytes += longestValueName(f.Enum())
			}
		}
		s.emptyJSONMax = max(s.emptyJSONMax, jsonBytes)
		s.measureMessages(m.Messages())
	}
}

func longestValueName(enum protoreflect.EnumDescriptor) (length int) {
	for i := range enum.Values().Len() {
		length = max(length, len(enum.Values().Get(i).Name()))
	}
	return length
}

func (*protobufSchema) format() Format { return Protobuf }

func (s *protobufSchema) decode(payload []byte) (text []byte, message string, err error) {
	const messageMemory = 200
	indexes, payload, err := readIndexes(payload)
	if err != nil {
		return nil, "", err
	}
	candidates, err := s.messagesAt(indexes)
	if err != nil {
		return nil, "", err
	}
	messagesMax := len(payload) / 2 // a nested message takes at least two bytes
	if messagesMax*(messageMemory+s.emptyJSONMax) > 2*outputMax {
		return nil, "", errTooLarge
	}
	// The first candidate that knows all fields of the payload wins. If none does, the first that can parse the payload wins.
	for _, descriptor := range candidates {
		p := protobufPrinter{types: s.types, anysLeft: outputMax / max(len(payload), 1<<10)}
		var m protoreflect.Message
		m, p.err = p.unmarshal(payload, descriptor)
		printed := p.appendMessage(nil, m, 0)
		switch {
		case p.err != nil:
			err = p.err
		case !p.hasUnknown:
			return printed, string(descriptor.FullName()), nil
		case text == nil:
			text = printed
			message = string(descriptor.FullName())
		}
	}
	if text != nil {
		return text, message, nil
	}
	return nil, "", err
}

func (s *protobufSchema) encode(dst, text []byte, message string) ([]byte, error) {
	found, err := s.findMessage(message)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(found.descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: s.types, RecursionLimit: nestingMax}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(appendIndexes(dst, found.indexes), m)
}
