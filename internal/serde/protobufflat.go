package serde

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A flatMessage encodes the JSON of a table's row, an object of scalars and timestamps, several times faster than the library.
// It only ever writes the library's bytes. For any other JSON, valid or not, it declines, and the library decides.
type flatMessage struct {
	fields  []protoreflect.FieldDescriptor // in the order in which the library writes them
	indexes map[string]int                 // in fields, by both kinds of name
}

// newFlatMessage returns nil for a message that always needs the library.
func newFlatMessage(m protoreflect.MessageDescriptor) *flatMessage {
	if m.RequiredNumbers().Len() > 0 || m.FullName().Parent()+"." == wellKnownPrefix {
		return nil
	}
	flat := &flatMessage{indexes: map[string]int{}}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if oneof := f.ContainingOneof(); f.Cardinality() == protoreflect.Optional && (oneof == nil || oneof.Fields().Len() == 1) {
			flat.fields = append(flat.fields, f)
		}
	}
	slices.SortFunc(flat.fields, func(a, b protoreflect.FieldDescriptor) int {
		return cmp.Or(cmp.Compare(oneofIndex(a), oneofIndex(b)), cmp.Compare(a.Number(), b.Number()))
	})
	for i, f := range flat.fields {
		for _, name := range []string{f.JSONName(), f.TextName()} {
			if cmp.Or(m.Fields().ByJSONName(name), m.Fields().ByTextName(name)) == f {
				flat.indexes[name] = i
			}
		}
	}
	return flat
}

// oneofIndex is -1 for a field outside any oneof. An optional field of proto3 is compiled as a oneof of its own.
func oneofIndex(f protoreflect.FieldDescriptor) int {
	if oneof := f.ContainingOneof(); oneof != nil {
		return oneof.Index()
	}
	return -1
}

var tapes = sync.Pool{New: func() any { return new(jsontape.Tape) }}

// encode appends the payload of a JSON text, or declines. m may be nil.
func (m *flatMessage) encode(dst, text []byte) (_ []byte, ok bool) {
	if m == nil || len(text) > pooledTextMax {
		return nil, false
	}
	tape := tapes.Get().(*jsontape.Tape)
	defer tapes.Put(tape)
	defer tape.Forget()
	if tape.Parse(text) != nil || tape.Kind(jsontape.Root) != orderedjson.Object || tape.HiddenMembers(jsontape.Root) > 0 {
		return nil, false
	}
	members := make([]jsontape.Value, len(m.fields))
	for _, member := range tape.Parts(jsontape.Root) {
		i, isField := m.indexes[string(tape.Text(jsontape.NameOf(member)))]
		if !isField || members[i] != absent {
			return nil, false
		}
		members[i] = member
	}
	for i, member := range members {
		if member == absent {
			continue
		}
		if dst, ok = appendFlatField(dst, m.fields[i], tape.Kind(member), tape.Text(member)); !ok {
			return nil, false
		}
	}
	return dst, true
}

func appendFlatField(dst []byte, f protoreflect.FieldDescriptor, kind orderedjson.Kind, text []byte) (_ []byte, ok bool) {
	switch {
	case f.Kind() == protoreflect.MessageKind && kind == orderedjson.String && isTimestamp(f.Message()):
		return appendTimestamp(dst, f.Number(), string(text))
	case f.Kind() == protoreflect.StringKind && kind == orderedjson.String:
		if len(text) > 0 || f.HasPresence() {
			dst = protowire.AppendBytes(protowire.AppendTag(dst, f.Number(), protowire.BytesType), text)
		}
		return dst, !bytes.Contains(text, []byte("\ufffd")) // the tape reads half a surrogate pair so, which the library refuses
	}
	bits, ok := flatNumber(f, kind, text)
	if !ok || (bits == 0 && !f.HasPresence()) {
		return dst, ok
	}
	switch f.Kind() {
	case protoreflect.FloatKind:
		return protowire.AppendFixed32(protowire.AppendTag(dst, f.Number(), protowire.Fixed32Type), uint32(bits)), true
	case protoreflect.DoubleKind:
		return protowire.AppendFixed64(protowire.AppendTag(dst, f.Number(), protowire.Fixed64Type), bits), true
	}
	return appendVarintField(dst, f.Number(), bits), true
}

func appendVarintField(dst []byte, number protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, number, protowire.VarintType), value)
}

// flatNumber returns the bits that stand for a boolean, an enum's symbol or a number.
func flatNumber(f protoreflect.FieldDescriptor, kind orderedjson.Kind, text []byte) (bits uint64, ok bool) {
	switch {
	case f.Kind() == protoreflect.BoolKind && kind == orderedjson.Bool:
		return protowire.EncodeBool(text[0] == 't'), true
	case f.Kind() == protoreflect.EnumKind && kind == orderedjson.String:
		symbol := f.Enum().Values().ByName(protoreflect.Name(text))
		if symbol == nil {
			return 0, false
		}
		return uint64(symbol.Number()), true
	case kind != orderedjson.Number || text[len(text)-1] > '9': // the tape also takes NaN and Infinity
		return 0, false
	}
	switch f.Kind() {
	case protoreflect.FloatKind:
		x, err := strconv.ParseFloat(string(text), 32)
		return uint64(math.Float32bits(float32(x))), err == nil
	case protoreflect.DoubleKind:
		x, err := strconv.ParseFloat(string(text), 64)
		return math.Float64bits(x), err == nil
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	switch f.Kind() {
	case protoreflect.Int64Kind:
		return uint64(n), err == nil
	case protoreflect.Int32Kind:
		return uint64(n), err == nil && n == int64(int32(n))
	case protoreflect.Uint64Kind:
		return uint64(n), err == nil && n >= 0
	case protoreflect.Uint32Kind:
		return uint64(n), err == nil && n == int64(uint32(n))
	}
	return 0, false
}

func isTimestamp(m protoreflect.MessageDescriptor) bool {
	return m.FullName() == wellKnownPrefix+"Timestamp" && hasSpecialJSON(m)
}

func appendTimestamp(dst []byte, number protowire.Number, text string) (_ []byte, ok bool) {
	const secondsField, nanosField = 1, 2
	at, err := time.Parse(time.RFC3339Nano, text)
	const nanosDigits = 9
	_, fraction, _ := strings.Cut(text, ".")
	isBeyondNanos := strings.IndexAny(fraction, "Z+-") > nanosDigits
	if err != nil || isBeyondNanos || at.Unix() < firstSecond || at.Unix() > lastSecond {
		return nil, false
	}
	content := make([]byte, 0, 32)
	if at.Unix() != 0 {
		content = appendVarintField(content, secondsField, uint64(at.Unix()))
	}
	if at.Nanosecond() != 0 {
		content = appendVarintField(content, nanosField, uint64(at.Nanosecond()))
	}
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), content), true
}
