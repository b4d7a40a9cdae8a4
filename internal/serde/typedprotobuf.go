package serde

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A protobufStep adds the cells of one value.
type protobufStep func(v protoreflect.Value, out *Typed) error

// A protobufTyper gives one message its Type and its step.
type protobufTyper struct {
	typeBudget
	schema *protobufSchema
	open   []protoreflect.FullName
}

func (s *protobufSchema) typed() (typedDecoder, error) {
	type typedMessage struct {
		typ  *Type
		step protobufStep
	}
	messages := map[protoreflect.MessageDescriptor]typedMessage{}
	return func(payload []byte, out *Typed) error {
		m, err := s.parse(payload)
		if err != nil {
			return err
		}
		typed, known := messages[m.Descriptor()]
		if !known {
			typer := protobufTyper{schema: s}
			typed.typ, typed.step = typer.message(m.Descriptor(), "value")
			messages[m.Descriptor()] = typed
		}
		out.Type = typed.typ
		return typed.step(protoreflect.ValueOfMessage(m), out)
	}, nil
}

// parse returns the message of a payload. Only decode can tell which one it is, if the indexes do not.
func (s *protobufSchema) parse(payload []byte) (protoreflect.Message, error) {
	indexes, rest, err := readIndexes(payload)
	var candidates []protoreflect.MessageDescriptor
	if err == nil {
		candidates, err = s.messagesAt(indexes)
	}
	if err != nil {
		rest = payload
	}
	if len(candidates) != 1 {
		_, name, err := s.decode(payload)
		if err != nil {
			return nil, err
		}
		found, err := s.target(name)
		if err != nil {
			return nil, err
		}
		candidates = []protoreflect.MessageDescriptor{found.descriptor}
	}
	if len(rest) > 2*cellsMax { // a nested message takes two bytes, and far more memory
		return nil, errTooLarge
	}
	return (&protobufPrinter{types: s.types}).unmarshal(rest, candidates[0])
}

// message takes the name of the field that has the type.
func (y *protobufTyper) message(m protoreflect.MessageDescriptor, name string) (*Type, protobufStep) {
	if typ, step := y.wellKnown(m, name); typ != nil {
		return typ, step
	}
	fields := m.Fields()
	isOpen := m.FullName() == wellKnownPrefix+"Any" || (hasSpecialJSON(m) && m.Name() != "Duration")
	if isOpen || (fields.Len() == 0 && y.depth > 0) || slices.Contains(y.open, m.FullName()) || !y.enter(fields.Len()) {
		return &Type{Kind: KindString}, y.addJSON
	}
	y.open = append(y.open, m.FullName())
	typ, steps := &Type{Kind: KindStruct}, make([]protobufStep, fields.Len())
	for i := range steps {
		f := fields.Get(i)
		field := TypedField{Name: f.TextName(), Aliases: []string{fmt.Sprintf("%s#%d", m.FullName(), f.Number())}}
		field.isCalled = func(n *renames, name string) bool { return n.callsProtobuf(f, name) }
		field.Type, steps[i] = y.field(f)
		typ.Fields = append(typ.Fields, field)
	}
	y.leave()
	y.open = y.open[:len(y.open)-1]
	return typ, func(v protoreflect.Value, out *Typed) error {
		message := v.Message()
		if len(message.GetUnknown()) > 0 || hasExtensions(message) {
			out.noteLoss(name, "has fields that its message does not declare")
		}
		out.addNumber(0)
		for i, step := range steps {
			f := fields.Get(i)
			if f.HasPresence() && !f.HasDefault() && !message.Has(f) { // see appendFields
				out.addNull()
			} else if err := step(message.Get(f), out); err != nil {
				return inField(f.TextName(), err)
			}
		}
		return nil
	}
}

func hasExtensions(m protoreflect.Message) bool {
	if m.Descriptor().ExtensionRanges().Len() > 0 {
		for f := range m.Range {
			if f.IsExtension() {
				return true
			}
		}
	}
	return false
}

func (y *protobufTyper) addJSON(v protoreflect.Value, out *Typed) error {
	p := protobufPrinter{types: y.schema.types, anysLeft: outputMax / inputMax, textMax: inputMax * 8}
	out.addBytes(p.appendMessage(nil, v.Message(), 0))
	return p.err
}

// wellKnown returns nil unless a message stands for a scalar.
func (y *protobufTyper) wellKnown(m protoreflect.MessageDescriptor, name string) (*Type, protobufStep) {
	get := func(v protoreflect.Value, number protoreflect.FieldNumber) protoreflect.Value {
		return v.Message().Get(m.Fields().ByNumber(number))
	}
	is := func(fullName protoreflect.FullName, kinds ...protoreflect.Kind) bool {
		for i, kind := range kinds {
			if f := m.Fields().ByNumber(protoreflect.FieldNumber(i + 1)); f == nil || f.Kind() != kind || f.IsList() {
				return false
			}
		}
		return m.FullName() == fullName && m.Fields().Len() == len(kinds)
	}
	switch {
	case isTimestamp(m):
		return nanoTime(KindTimestamp), func(v protoreflect.Value, out *Typed) error {
			out.addNanoTime(name, time.Unix(get(v, 1).Int(), get(v, 2).Int()))
			return nil
		}
	case (hasSpecialJSON(m) && m.Fields().ByName("value") != nil) || is("google.type.Decimal", protoreflect.StringKind):
		typ, step := y.single(m.Fields().ByNumber(1), name)
		return typ, func(v protoreflect.Value, out *Typed) error { return step(get(v, 1), out) }
	case is("confluent.type.Decimal", protoreflect.BytesKind, protoreflect.Uint32Kind, protoreflect.Int32Kind): // each value has a scale
		return &Type{Kind: KindString}, func(v protoreflect.Value, out *Typed) error {
			digits := get(v, 1).Bytes()
			if len(digits) == 0 {
				digits = []byte{0}
			}
			if text, ok := appendDecimal(nil, digits, get(v, 3).Int()); ok {
				out.addBytes(text)
			} else {
				out.addMisfit(name)
			}
			return nil
		}
	case is("google.type.Date", protoreflect.Int32Kind, protoreflect.Int32Kind, protoreflect.Int32Kind):
		return &Type{Kind: KindDate}, func(v protoreflect.Value, out *Typed) error {
			out.addDate(name, fmt.Sprintf("%04d-%02d-%02d", get(v, 1).Int(), get(v, 2).Int(), get(v, 3).Int()))
			return nil
		}
	}
	return nil, nil
}

func (y *protobufTyper) field(f protoreflect.FieldDescriptor) (*Type, protobufStep) {
	switch {
	case f.IsMap():
		return y.mapField(f)
	case !f.IsList():
		return y.single(f, f.TextName())
	}
	item, step := y.single(f, f.TextName())
	return listOfType(item), func(v protoreflect.Value, out *Typed) error {
		head := len(out.Cells)
		out.addNumber(0)
		for i := range v.List().Len() {
			if err := out.addItem(head); err != nil {
				return err
			}
			if err := step(v.List().Get(i), out); err != nil {
				return err
			}
		}
		return nil
	}
}

func (y *protobufTyper) mapField(f protoreflect.FieldDescriptor) (*Type, protobufStep) {
	key, keyStep := y.single(f.MapKey(), f.TextName())
	value, valueStep := y.single(f.MapValue(), f.TextName())
	return mapOfType(key, value), func(v protoreflect.Value, out *Typed) error {
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, compareKeys)
		head := len(out.Cells)
		out.addNumber(0)
		for _, key := range keys {
			if err := out.addItem(head); err != nil {
				return err
			}
			if err := keyStep(key.Value(), out); err != nil {
				return err
			}
			if err := valueStep(v.Map().Get(key), out); err != nil {
				return err
			}
		}
		return nil
	}
}

// single is for one value of a field, which may have many.
func (y *protobufTyper) single(f protoreflect.FieldDescriptor, name string) (*Type, protobufStep) {
	var typ Type
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return y.message(f.Message(), name)
	case protoreflect.BoolKind:
		typ.Kind = KindBoolean
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		typ.Kind = KindInt
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		typ = Type{Kind: KindDecimal, Precision: 20}
	case protoreflect.FloatKind:
		typ.Kind = KindFloat
	case protoreflect.DoubleKind:
		typ.Kind = KindDouble
	case protoreflect.StringKind, protoreflect.EnumKind:
		typ.Kind = KindString
	case protoreflect.BytesKind:
		typ.Kind = KindBinary
	default:
		typ.Kind = KindLong
	}
	return &typ, func(value protoreflect.Value, out *Typed) error {
		switch v := value.Interface().(type) {
		case bool:
			out.addBoolean(v)
		case int32, int64:
			out.addNumber(value.Int())
		case uint32:
			out.addNumber(int64(v))
		case uint64:
			out.addDecimal(name, new(big.Int).SetUint64(v), typ.Precision)
		case float32, float64:
			out.addFloat(value.Float())
		case []byte:
			out.addBytes(v)
		case string:
			if !utf8.ValidString(v) {
				return errNotUTF8
			}
			out.addBytes([]byte(v))
		case protoreflect.EnumNumber:
			if symbol := f.Enum().Values().ByNumber(v); symbol != nil {
				out.addBytes([]byte(symbol.Name()))
			} else {
				out.addBytes(strconv.AppendInt(nil, int64(v), 10))
			}
		}
		return nil
	}
}
