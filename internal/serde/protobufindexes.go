package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A Protobuf payload begins with its message indexes, which are the path from the file to the record's possibly nested message.
// They are a count followed by that many indexes, all as zigzag varints. A single zero stands for the file's first message.

var errIndexes = errors.New("its message indexes are invalid")

func readIndexes(payload []byte) (indexes []int, rest []byte, _ error) {
	// Old versions of the Python serializer wrote varints without zigzag. An odd first byte reveals that, since no count is negative.
	unsigned := len(payload) > 0 && payload[0]%2 == 1
	next := func() (int, bool) {
		v, n := binary.Uvarint(payload)
		negative := !unsigned && v%2 == 1
		if n <= 0 || v > schema.TextBytesMax || negative {
			return 0, false
		}
		payload = payload[n:]
		if !unsigned {
			v /= 2
		}
		return int(v), true
	}
	count, ok := next()
	if !ok || count > nestingMax {
		return nil, nil, errIndexes
	}
	indexes = make([]int, max(count, 1))
	for i := range count {
		if indexes[i], ok = next(); !ok {
			return nil, nil, errIndexes
		}
	}
	return indexes, payload, nil
}

func appendIndexes(dst []byte, indexes []int) []byte {
	if slices.Equal(indexes, []int{0}) {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(indexes)))
	for _, i := range indexes {
		dst = binary.AppendVarint(dst, int64(i))
	}
	return dst
}

// declared returns the messages that the schema's text declares, which are those that Java's serializer counts.
// It leaves out the messages that the compiler adds for a map or a group.
func (s *protobufSchema) declared(messages protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	return slices.DeleteFunc(listOf(messages), func(m protoreflect.MessageDescriptor) bool {
		return s.implicit[m.FullName()] || m.IsMapEntry()
	})
}

// canBeRecord reports whether a record can have a message as its type. The entry of a map cannot be one.
func (s *protobufSchema) canBeRecord(m protoreflect.MessageDescriptor) bool {
	return !s.mapEntries[m.FullName()] && !m.IsMapEntry()
}

func listOf(messages protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	all := make([]protoreflect.MessageDescriptor, messages.Len())
	for i := range all {
		all[i] = messages.Get(i)
	}
	return all
}

// messagesAt returns the messages that the indexes may mean. The first is the one that Java's serializer means. A second follows
// if Python's serializer means another one, because it also counts the messages that the compiler adds.
func (s *protobufSchema) messagesAt(indexes []int) (found []protoreflect.MessageDescriptor, _ error) {
	for _, count := range []func(protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor{s.declared, listOf} {
		var m protoreflect.MessageDescriptor
		messages := s.file.Messages()
		for _, i := range indexes {
			counted := count(messages)
			if i >= len(counted) {
				m = nil
				break
			}
			m = counted[i]
			messages = m.Messages()
		}
		if m != nil && s.canBeRecord(m) && !slices.Contains(found, m) {
			found = append(found, m)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("the schema has no message %v", indexes)
	}
	return found, nil
}

type indexedMessage struct {
	descriptor protoreflect.MessageDescriptor
	indexes    []int
}

// messages returns all messages that a record can have as its type, the outer ones first.
func (s *protobufSchema) messages() (all []indexedMessage) {
	add := func(messages protoreflect.MessageDescriptors, parentIndexes []int) {
		for i, m := range s.declared(messages) {
			if s.canBeRecord(m) {
				all = append(all, indexedMessage{m, append(slices.Clip(parentIndexes), i)})
			}
		}
	}
	add(s.file.Messages(), nil)
	for i := 0; i < len(all); i++ {
		add(all[i].descriptor.Messages(), all[i].indexes)
	}
	return all
}

// findMessage returns the message with the given full name, or else the first whose full name ends with it.
// An empty name means the file's first message.
func (s *protobufSchema) findMessage(name string) (indexedMessage, error) {
	all := s.messages()
	i := slices.IndexFunc(all, func(m indexedMessage) bool { return name == "" || string(m.descriptor.FullName()) == name })
	if i < 0 {
		i = slices.IndexFunc(all, func(m indexedMessage) bool { return strings.HasSuffix(string(m.descriptor.FullName()), "."+name) })
	}
	switch {
	case i >= 0:
		return all[i], nil
	case name == "":
		return indexedMessage{}, errors.New("the schema has no message")
	}
	return indexedMessage{}, fmt.Errorf("the schema has no message %q", name)
}
