package serde

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

const wellKnownPrefix = "google.protobuf."

// A protobufPrinter writes one record in Protobuf's JSON mapping. The library's printer fails for the whole record if the mapping cannot
// express one value, and it omits unknown fields. This printer writes such a value as a plain message, and unknown fields by number.
type protobufPrinter struct {
	types *protoregistry.Types
	// anysLeft bounds how many values of the type Any are unpacked. Unpacking one may copy everything nested in it. keeps I2
	anysLeft   int
	textMax    int  // no value begins after this many bytes of JSON. keeps I2
	hasUnknown bool // some field is not in the schema
	err        error
}

func (p *protobufPrinter) unmarshal(payload []byte, descriptor protoreflect.MessageDescriptor) (protoreflect.Message, error) {
	m := dynamicpb.NewMessage(descriptor)
	return m, proto.UnmarshalOptions{RecursionLimit: nestingMax, Resolver: p.types, AllowPartial: true}.Unmarshal(payload, m)
}

// specialJSONTypes are the well-known types, besides Any, that the JSON mapping does not write as an object of their fields.
var specialJSONTypes = []string{
	"Timestamp", "Duration", "FieldMask", "Struct", "Value", "ListValue", "BoolValue", "StringValue", "BytesValue",
	"Int32Value", "Int64Value", "UInt32Value", "UInt64Value", "FloatValue", "DoubleValue",
}

// hasSpecialJSON reports whether a message is one of specialJSONTypes.
func hasSpecialJSON(descriptor protoreflect.MessageDescriptor) bool {
	name, wellKnown := strings.CutPrefix(string(descriptor.FullName()), wellKnownPrefix)
	// The library panics on a type with a well-known name but other fields. So the type must come from a standard import,
	// which readProtobufFile never takes from the registry.
	return wellKnown && isStandardImport(descriptor.ParentFile().Path()) && slices.Contains(specialJSONTypes, name)
}

// isRedefined reports whether a message has the name of Any or of one of specialJSONTypes, but other fields.
func isRedefined(m protoreflect.MessageDescriptor) bool {
	name, wellKnown := strings.CutPrefix(string(m.FullName()), wellKnownPrefix)
	if !wellKnown || (name != "Any" && !slices.Contains(specialJSONTypes, name)) {
		return false
	}
	standard, err := protoregistry.GlobalTypes.FindMessageByName(m.FullName())
	return err != nil || !slices.Equal(fieldShapes(m), fieldShapes(standard.Descriptor()))
}

// fieldShapes describes the numbers and types of a message's fields.
func fieldShapes(m protoreflect.MessageDescriptor) (shapes []string) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		shapes = append(shapes, fmt.Sprint(f.Number(), f.Cardinality(), f.Kind()))
		if f.IsMap() {
			shapes = append(shapes, fieldShapes(f.Message())...)
		} else if f.Message() != nil {
			shapes = append(shapes, string(f.Message().FullName()))
		}
	}
	return shapes
}

// appendSpecialJSON appends a well-known type. It reports false if the mapping cannot express the value, such as a year after 9999.
func appendSpecialJSON(dst []byte, m protoreflect.Message) (_ []byte, ok bool) {
	text, err := protojson.Marshal(m.Interface())
	if err != nil {
		return nil, false
	}
	out := bytes.NewBuffer(dst)
	err = json.Compact(out, text) // the library varies its white space on purpose
	return out.Bytes(), err == nil
}

func (p *protobufPrinter) appendMessage(dst []byte, m protoreflect.Message, depth int) []byte {
	if depth > 2*nestingMax {
		p.err = errTooLarge
	}
	if p.err != nil {
		return dst
	}
	if hasSpecialJSON(m.Descriptor()) && len(m.GetUnknown()) == 0 {
		if text, ok := appendSpecialJSON(dst, m); ok {
			return text
		}
	}
	if url, packed, ok := partsOfAny(m); ok {
		return append(p.appendAny(append(dst, '{'), url, packed, depth), '}')
	}
	return append(p.appendFields(append(dst, '{'), m, depth), '}')
}

func partsOfAny(m protoreflect.Message) (url string, packed []byte, ok bool) {
	fields := m.Descriptor().Fields()
	if m.Descriptor().FullName() != wellKnownPrefix+"Any" || fields.Len() != 2 || len(m.GetUnknown()) > 0 {
		return "", nil, false
	}
	url, isText := m.Get(fields.Get(0)).Interface().(string)
	packed, isBytes := m.Get(fields.Get(1)).Interface().([]byte)
	return url, packed, isText && isBytes
}

// appendAny appends the members of an Any. If its type is unknown, the content is written as Protobuf without a schema.
func (p *protobufPrinter) appendAny(dst []byte, url string, packed []byte, depth int) []byte {
	if url == "" && len(packed) == 0 {
		return dst
	}
	dst = appendString(appendName(dst, "@type"), url)
	kind, err := p.types.FindMessageByURL(url)
	if errors.Is(err, protoregistry.NotFound) && strings.Contains(url, "/"+wellKnownPrefix) {
		kind, err = protoregistry.GlobalTypes.FindMessageByURL(url)
	}
	var m protoreflect.Message
	if err == nil {
		p.anysLeft--
		if p.anysLeft < 0 {
			p.err = errTooLarge
			return dst
		}
		m, err = p.unmarshal(packed, kind.Descriptor())
	}
	if err != nil {
		dst = appendName(dst, "value")
		if text, err := appendRawProtobuf(dst, packed, 0); err == nil {
			return text
		}
		return appendBytes(dst, packed)
	}
	if _, _, isAny := partsOfAny(m); isAny || hasSpecialJSON(m.Descriptor()) {
		return p.appendMessage(appendName(dst, "value"), m, depth+1)
	}
	return p.appendFields(dst, m, depth+1)
}

// appendFields appends the fields that are set or have no presence, then the extensions, then the unknown fields.
// A field with a default is one that has no presence in its source: see reduceField.
func (p *protobufPrinter) appendFields(dst []byte, m protoreflect.Message, depth int) []byte {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); m.Has(f) || !f.HasPresence() || f.HasDefault() {
			dst = p.appendField(appendName(dst, f.TextName()), f, m.Get(f), depth)
		}
	}
	var extensions []protoreflect.FieldDescriptor
	if m.Descriptor().ExtensionRanges().Len() > 0 {
		for f := range m.Range {
			if f.IsExtension() {
				extensions = append(extensions, f)
			}
		}
	}
	slices.SortFunc(extensions, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.FullName(), b.FullName()) })
	for _, f := range extensions {
		dst = p.appendField(appendName(dst, f.TextName()), f, m.Get(f), depth)
	}
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		p.hasUnknown = true
		object, err := appendRawProtobuf(nil, unknown, 0)
		if err != nil {
			return appendBytes(appendName(dst, "@unknown"), unknown)
		}
		dst = append(appendComma(dst), object[1:len(object)-1]...)
	}
	return dst
}

func (p *protobufPrinter) appendField(dst []byte, f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) []byte {
	switch {
	case f.IsList():
		dst = append(dst, '[')
		for i := range v.List().Len() {
			dst = p.appendSingle(appendComma(dst), f, v.List().Get(i), depth)
		}
		return append(dst, ']')
	case f.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, compareKeys)
		dst = append(dst, '{')
		for _, key := range keys {
			dst = p.appendSingle(appendName(dst, key.String()), f.MapValue(), v.Map().Get(key), depth)
		}
		return append(dst, '}')
	}
	return p.appendSingle(dst, f, v, depth)
}

func compareKeys(a, b protoreflect.MapKey) int {
	switch a.Interface().(type) {
	case int32, int64:
		return cmp.Compare(a.Int(), b.Int())
	case uint32, uint64:
		return cmp.Compare(a.Uint(), b.Uint())
	}
	return cmp.Compare(a.String(), b.String())
}

func (p *protobufPrinter) appendSingle(dst []byte, f protoreflect.FieldDescriptor, value protoreflect.Value, depth int) []byte {
	if len(dst) > p.textMax {
		p.err = errTooLarge
		return dst
	}
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		return p.appendMessage(dst, v, depth+1)
	case protoreflect.EnumNumber:
		if f.Enum().FullName() == wellKnownPrefix+"NullValue" {
			return append(dst, "null"...)
		}
		if symbol := f.Enum().Values().ByNumber(v); symbol != nil {
			return appendString(dst, string(symbol.Name()))
		}
		return strconv.AppendInt(dst, int64(v), 10)
	case string:
		return appendString(dst, v)
	case []byte:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v), '"')
	case int64, uint64:
		return fmt.Appendf(dst, `"%d"`, v)
	case float32:
		return appendProtobufFloat(dst, float64(v), 32)
	case float64:
		return appendProtobufFloat(dst, v, 64)
	default:
		return fmt.Append(dst, v)
	}
}

func appendProtobufFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	return appendFloat(dst, f, bits)
}
