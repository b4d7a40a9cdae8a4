package serde

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A protobufValidator steps over the fields of a payload. It takes unknown fields, because serializers pass them on.
type protobufValidator struct {
	// byIndexes has the messages that encoded message indexes may mean, in the order of messagesAt.
	byIndexes map[string][]*messageLayout
}

func (v protobufValidator) Validate(payload []byte) (mismatch error) {
	count, end := binary.Varint(payload)
	if end <= 0 || count < 0 || count > nestingMax {
		return errIndexes
	}
	for range count {
		_, n := binary.Varint(payload[end:])
		if n <= 0 {
			return errIndexes
		}
		end += n
	}
	for _, m := range v.byIndexes[string(payload[:end])] {
		_, err := m.walk(payload[end:], 0, 0)
		if err == nil {
			return nil
		}
		mismatch = cmp.Or(mismatch, err)
	}
	if mismatch == nil {
		return errIndexes
	}
	return summarized(mismatch)
}

// walk steps over a message, and returns its length. group is the number of the tag that ends it, or 0 if it ends with the data.
func (m *messageLayout) walk(data []byte, group protowire.Number, depth int) (at int, _ error) {
	if depth > nestingMax {
		return 0, errDeepValue
	}
	var seen []bool
	if len(m.required) > 0 {
		seen = make([]bool, len(m.required))
	}
	for at < len(data) || group != 0 {
		tag, n := binary.Uvarint(data[at:])
		number, wire := protowire.DecodeTag(tag)
		if n <= 0 || n > binary.MaxVarintLen32 || !number.IsValid() {
			return 0, errors.New("a field's tag is missing or invalid")
		}
		if at += n; wire == protowire.EndGroupType && number == group {
			break
		}
		f := m.field(number)
		n, err := f.walk(data[at:], number, wire, depth)
		if err != nil {
			return 0, inField(cmp.Or(f.name, strconv.Itoa(int(number))), err)
		}
		if f.isRequired && f.isSetBy(data[at:]) {
			seen[f.requiredIndex] = true
		}
		at += n
	}
	if i := slices.Index(seen, false); i >= 0 {
		return 0, inField(m.required[i], errors.New("a value is required"))
	}
	return at, nil
}

// walk steps over what follows a field's tag, and returns its length.
func (f *fieldLayout) walk(data []byte, number protowire.Number, wire protowire.Type, depth int) (int, error) {
	switch isPacked := f.canBePacked && wire == protowire.BytesType; {
	case wire != f.wire && !isPacked && f != &unknownField:
		return 0, fmt.Errorf("the wire type is %d, but the schema's %v has %d", wire, f.kind, f.wire)
	case wire == protowire.StartGroupType:
		return cmp.Or(f.message, &unknownMessage).walk(data, number, depth+1)
	case wire != protowire.BytesType:
		return numberLength(data, wire)
	}
	size, n := binary.Uvarint(data)
	if n <= 0 || n > binary.MaxVarintLen32 || size > uint64(len(data)-n) {
		return 0, errCutShort
	}
	end := n + int(size)
	return end, f.checkContent(data[n:end], depth)
}

func (f *fieldLayout) isSetBy(value []byte) bool {
	number, _ := binary.Uvarint(value)
	return f.requiredEnum == nil || f.requiredEnum.Values().ByNumber(protoreflect.EnumNumber(number)) != nil
}

func (f *fieldLayout) checkContent(content []byte, depth int) (err error) {
	switch {
	case f.needsUTF8 && !utf8.Valid(content):
		err = errNotUTF8
	case f.message != nil:
		_, err = f.message.walk(content, 0, depth+1)
	case f.canBePacked:
		for n := 0; len(content) > 0 && err == nil; content = content[n:] {
			n, err = numberLength(content, f.wire)
		}
	}
	return err
}

func numberLength(data []byte, wire protowire.Type) (n int, _ error) {
	switch wire {
	case protowire.VarintType:
		_, n = binary.Uvarint(data)
	case protowire.Fixed32Type:
		n = 4
	case protowire.Fixed64Type:
		n = 8
	default:
		return 0, fmt.Errorf("the wire type %d is invalid", wire)
	}
	if n <= 0 || n > len(data) {
		return 0, errBadNumber
	}
	return n, nil
}
