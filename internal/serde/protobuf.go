package serde

import (
	"encoding/json"
	"fmt"
	"sync"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A protobufSchema is the codec of a Protobuf schema. compileProtobuf makes one.
type protobufSchema struct {
	file  protoreflect.FileDescriptor // the file to which a record's message indexes refer
	types *protoregistry.Types
	// implicit has the messages of file that its source does not spell out, but that stand for a map or a group.
	implicit map[protoreflect.FullName]bool
	// mapEntries has the messages of file that its source has as the entry of a map, implicitly or not.
	mapEntries map[protoreflect.FullName]bool
	// redefined is a well-known type that the schema declares with other fields, or "". The library's JSON parser knows such a type
	// only by its name, and would panic or fill the wrong fields.
	redefined protoreflect.FullName
	// targets has the *encodeTarget of each message's name that has been encoded.
	targets sync.Map
}

// An encodeTarget is a message, with what encoding needs for each record.
type encodeTarget struct {
	indexedMessage
	flat *flatMessage
}

func (s *protobufSchema) target(message string) (*encodeTarget, error) {
	if known, ok := s.targets.Load(message); ok {
		return known.(*encodeTarget), nil
	}
	found, err := s.findMessage(message)
	if err != nil {
		return nil, err
	}
	target := &encodeTarget{found, newFlatMessage(found.descriptor)}
	s.targets.Store(message, target)
	return target, nil
}

// findRedefined sets redefined from the messages of a file and of its imports.
func (s *protobufSchema) findRedefined(file protoreflect.FileDescriptor, seen map[string]bool) {
	if seen[file.Path()] {
		return
	}
	seen[file.Path()] = true
	s.findRedefinedAmong(file.Messages())
	for i := range file.Imports().Len() {
		s.findRedefined(file.Imports().Get(i), seen)
	}
}

func (s *protobufSchema) findRedefinedAmong(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		m := messages.Get(i)
		if isRedefined(m) {
			s.redefined = m.FullName()
		}
		s.findRedefinedAmong(m.Messages())
	}
}

func (*protobufSchema) format() Format { return Protobuf }

func (s *protobufSchema) decode(payload []byte) (text []byte, message string, err error) {
	indexes, rest, err := readIndexes(payload)
	var candidates []protoreflect.MessageDescriptor
	if err == nil {
		candidates, err = s.messagesAt(indexes)
	}
	if err == nil {
		text, message, _, err = s.decodeAs(candidates, rest)
		return text, message, err
	}
	// KafkaJS's serializer writes the first message without indexes. Its first tag reads as a path of at least four nested messages.
	if first, noFirst := s.messagesAt([]int{0}); noFirst == nil {
		if text, message, knowsAll, bareErr := s.decodeAs(first, payload); bareErr == nil && knowsAll {
			return text, message, nil
		}
	}
	return nil, "", err
}

// decodeAs also reports whether the message knows all fields of the payload.
func (s *protobufSchema) decodeAs(
	candidates []protoreflect.MessageDescriptor, payload []byte,
) (text []byte, message string, knowsAll bool, err error) {
	const messageMemory = 200
	messagesMax := len(payload) / 2 // a nested message takes at least two bytes
	memoryLeft := 2*outputMax - messagesMax*messageMemory
	if memoryLeft < 0 {
		return nil, "", false, errTooLarge
	}
	// The first candidate that knows all fields of the payload wins. If none does, the first that can parse the payload wins.
	for _, descriptor := range candidates {
		p := protobufPrinter{types: s.types, anysLeft: outputMax / max(len(payload), 1<<10), textMax: min(memoryLeft, outputMax)}
		var m protoreflect.Message
		m, p.err = p.unmarshal(payload, descriptor)
		printed := p.appendMessage(nil, m, 0)
		switch {
		case p.err != nil:
			err = p.err
		case !p.hasUnknown:
			return printed, string(descriptor.FullName()), true, nil
		case text == nil:
			text = printed
			message = string(descriptor.FullName())
		}
	}
	if text != nil {
		return text, message, false, nil
	}
	return nil, "", false, err
}

func (s *protobufSchema) encode(dst, text []byte, message string) ([]byte, error) {
	found, err := s.target(message)
	if err != nil {
		return nil, err
	}
	if s.redefined != "" {
		return nil, fmt.Errorf("the schema declares its own %s, whose fields do not fit that type's JSON form", s.redefined)
	}
	dst = appendIndexes(dst, found.indexes)
	if out, ok := found.flat.encode(dst, text); ok {
		return out, nil
	}
	m := dynamicpb.NewMessage(found.descriptor)
	parser := protojson.UnmarshalOptions{Resolver: s.types, RecursionLimit: nestingMax}
	if err := parser.Unmarshal(text, m); err != nil {
		if field := invalidField(parser, found.descriptor, text); field != "" {
			err = fmt.Errorf("in the field %.200s: %w", field, err)
		}
		if message == "" && s.file.Messages().Len() > 1 {
			err = fmt.Errorf("as its first message, %s: %w", found.descriptor.FullName(), err)
		}
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(dst, m)
}

// invalidField returns the first member of a JSON object that does not fit a message, or "". The parser often names only a column.
func invalidField(parser protojson.UnmarshalOptions, message protoreflect.MessageDescriptor, text []byte) string {
	object := gjson.ParseBytes(text)
	if !json.Valid(text) || !object.IsObject() {
		return ""
	}
	parser.AllowPartial = true
	for name, value := range object.ForEach {
		if parser.Unmarshal([]byte("{"+name.Raw+":"+value.Raw+"}"), dynamicpb.NewMessage(message)) != nil {
			return name.Str
		}
	}
	return ""
}
