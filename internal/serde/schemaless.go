package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/tinylib/msgp/msgp"
	"google.golang.org/protobuf/encoding/protowire"
)

// nestingMax bounds the depth of Protobuf messages.
const nestingMax = 100

var errNotProtobuf = errors.New("it is not a Protobuf message")

// appendRawProtobuf appends a message without a schema, as an object keyed by field number. A repeated field becomes an array.
// Integers are read as unsigned, and a length-delimited field is read as a nested message only if it is not text.
func appendRawProtobuf(dst, message []byte, depth int) ([]byte, error) {
	var order []protowire.Number
	values := map[protowire.Number][][]byte{}
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 || !number.IsValid() {
			return nil, errNotProtobuf
		}
		value, size := rawValue(message[n:], kind, depth)
		if size < 0 {
			return nil, errNotProtobuf
		}
		if values[number] == nil {
			order = append(order, number)
		}
		values[number] = append(values[number], value)
		message = message[n+size:]
	}
	dst = append(dst, '{')
	for i, number := range order {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = fmt.Appendf(dst, `"%d":`, number)
		if len(values[number]) == 1 {
			dst = append(dst, values[number][0]...)
		} else {
			dst = append(dst, '[')
			dst = append(dst, bytes.Join(values[number], []byte(","))...)
			dst = append(dst, ']')
		}
	}
	return append(dst, '}'), nil
}

// rawValue returns the JSON of the value at the start of b, and the value's size in b. The size is negative if the value is invalid.
func rawValue(b []byte, kind protowire.Type, depth int) (text []byte, size int) {
	// Each level of nesting may scan its bytes twice, so the depth is bounded.
	const rawNestingMax = 16
	var number uint64
	switch kind {
	case protowire.VarintType:
		number, size = protowire.ConsumeVarint(b)
	case protowire.Fixed64Type:
		number, size = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		var short uint32
		short, size = protowire.ConsumeFixed32(b)
		number = uint64(short)
	case protowire.BytesType:
		b, size = protowire.ConsumeBytes(b)
		// A message can look like text: if its first field has the number 1 and is a string, its first byte is a newline.
		mayBeMessage := depth < rawNestingMax && len(b) > 0 && (!IsText(b) || b[0] == '\n')
		if mayBeMessage {
			if nested, err := appendRawProtobuf(nil, b, depth+1); err == nil {
				return nested, size
			}
		}
		return appendBytes(nil, b), size
	default:
		return nil, -1
	}
	return strconv.AppendUint(nil, number, 10), size
}

func decodeMsgPack(data []byte) ([]byte, error) {
	if rest, err := msgp.Skip(data); err != nil || len(rest) > 0 {
		return nil, errors.New("it is not one MessagePack value")
	}
	var out bytes.Buffer
	if _, err := msgp.UnmarshalAsJSON(&out, data); err != nil {
		return nil, fmt.Errorf("it has no JSON form: %w", err)
	}
	if !json.Valid(out.Bytes()) {
		return nil, errors.New("it has no JSON form: it nests too deeply, or has a number that is not finite")
	}
	return out.Bytes(), nil
}
