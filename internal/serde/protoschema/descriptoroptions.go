package protoschema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// keptOptions lists the options that Confluent's registry carries between a text and a descriptor, in the order in which it prints
// them, and the members of their values. It drops all others, except for its own metaOptions.
var keptOptions = map[protoreflect.Name]string{
	"FileOptions": `java_package java_outer_classname java_multiple_files java_generate_equals_and_hash java_string_check_utf8
		optimize_for go_package cc_generic_services java_generic_services py_generic_services deprecated cc_enable_arenas
		objc_class_prefix csharp_namespace swift_prefix php_class_prefix php_namespace php_metadata_namespace ruby_package features`,
	"MessageOptions":        "no_standard_descriptor_accessor deprecated map_entry features",
	"FieldOptions":          "ctype packed jstype deprecated debug_redact retention targets edition_defaults features feature_support",
	"OneofOptions":          "features",
	"ExtensionRangeOptions": "declaration features verification",
	"EnumOptions":           "allow_alias deprecated features",
	"EnumValueOptions":      "deprecated debug_redact features feature_support",
	"ServiceOptions":        "deprecated features",
	"MethodOptions":         "deprecated idempotency_level features",

	"FeatureSet":     "field_presence enum_type repeated_field_encoding utf8_validation message_encoding json_format",
	"FeatureSupport": "edition_introduced edition_deprecated deprecation_warning edition_removed",
	"EditionDefault": "edition value",
	"Declaration":    "number full_name type reserved repeated",
	"Meta":           "doc params tags rules",
	"Param":          "key value",
	"Rule":           "name doc expr sql",
}

// metaOptions are the extensions of confluent/meta.proto, by the message that they extend.
var metaOptions = map[protoreflect.Name]string{
	"FileOptions": "confluent.file_meta", "MessageOptions": "confluent.message_meta", "FieldOptions": "confluent.field_meta",
	"EnumOptions": "confluent.enum_meta", "EnumValueOptions": "confluent.enum_value_meta",
}

const metaNumber = 1088

// metaType is encoded as confluent.Meta is. It has a list in place of the map, so that the parameters keep their order.
var metaType = sync.OnceValue(func() protoreflect.MessageDescriptor {
	f, err := readText("meta.proto", `syntax = "proto3";
		message Meta { string doc = 1; repeated Param params = 2; repeated string tags = 3; repeated Rule rules = 4; }
		message Param { oneof k { string key = 1; } oneof v { string value = 2; } }
		message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }`)
	if err != nil {
		panic(err)
	}
	built, err := protodesc.NewFile(f.Source, nil)
	if err != nil {
		panic(err)
	}
	return built.Messages().Get(0)
})

func keptFields(m protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	return mapped(strings.Fields(keptOptions[m.Name()]), m.Fields().ByTextName)
}

// readOptions returns the options of a descriptor. A repeated one is set once for each of its values.
func readOptions(m protoreflect.Message) (options []option, _ error) {
	if !m.IsValid() {
		return nil, nil
	}
	for _, o := range readMembers(m) {
		for _, item := range o.value.asItems() {
			options = append(options, option{o.name, item})
		}
	}
	name, hasMeta := metaOptions[m.Descriptor().Name()]
	meta := dynamicpb.NewMessage(metaType())
	for unknown := m.GetUnknown(); hasMeta && len(unknown) > 0; {
		number, typ, length := protowire.ConsumeField(unknown) // it is well formed, since it was parsed
		if number == metaNumber && typ == protowire.BytesType {
			_, tagLength := protowire.ConsumeVarint(unknown)
			content, _ := protowire.ConsumeBytes(unknown[tagLength:])
			if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(content, meta); err != nil {
				return nil, fmt.Errorf("the option %s is invalid: %w", name, err)
			}
		}
		unknown = unknown[length:]
	}
	if members := readMembers(meta); len(members) > 0 {
		options = append(options, option{"(" + name + ")", value{kind: messageValue, members: members}})
	}
	return options, nil
}

func readMembers(m protoreflect.Message) (members []option) {
	for _, f := range keptFields(m.Descriptor()) {
		switch {
		case !m.Has(f) && m.Descriptor().Name() != "Param":
		case f.IsList():
			list := value{kind: listValue}
			for i := range m.Get(f).List().Len() {
				list.items = append(list.items, readValue(f, m.Get(f).List().Get(i)))
			}
			members = append(members, option{f.TextName(), list})
		default:
			members = append(members, option{f.TextName(), readValue(f, m.Get(f))})
		}
	}
	return members
}

func readValue(f protoreflect.FieldDescriptor, v protoreflect.Value) value {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return value{kind: messageValue, members: readMembers(v.Message())}
	case protoreflect.StringKind:
		return value{kind: stringValue, text: v.String()}
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			return value{text: string(known.Name())}
		}
	}
	return value{text: v.String()}
}

// writeOptions sets the options of a descriptor.
func writeOptions(m protoreflect.Message, options []option) error {
	var members, metaMembers []option
	for _, o := range options {
		name, rest, _ := o.split()
		if strings.TrimPrefix(name, ".") == metaOptions[m.Descriptor().Name()] {
			metaMembers = append(metaMembers, nest(rest, o.value).members...)
		} else {
			members = append(members, option{name, nest(rest, o.value)})
		}
	}
	meta := dynamicpb.NewMessage(metaType())
	if err := writeMembers(meta, uniteMembers(metaMembers)); err != nil {
		return err
	}
	content, err := proto.MarshalOptions{Deterministic: true}.Marshal(meta)
	if err != nil {
		return err
	}
	if len(itemsOf(metaMembers)) > 0 {
		m.SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, metaNumber, protowire.BytesType), content))
	}
	return writeMembers(m, members)
}

func writeMembers(m protoreflect.Message, members []option) error {
	kept := keptFields(m.Descriptor())
	for _, member := range members {
		f := m.Descriptor().Fields().ByTextName(member.name)
		if !slices.Contains(kept, f) {
			continue
		}
		for _, item := range member.value.asItems() {
			if err := writeValue(m, f, item); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeValue sets a field, or appends to it if it is repeated.
func writeValue(m protoreflect.Message, f protoreflect.FieldDescriptor, v value) error {
	var converted protoreflect.Value
	switch f.Kind() {
	case protoreflect.MessageKind:
		if f.IsList() {
			return writeMembers(m.Mutable(f).List().AppendMutable().Message(), v.members)
		}
		return writeMembers(m.Mutable(f).Message(), v.members)
	case protoreflect.StringKind:
		converted = protoreflect.ValueOfString(v.text)
	case protoreflect.BoolKind:
		converted = protoreflect.ValueOfBool(strings.EqualFold(v.text, "true"))
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByName(protoreflect.Name(v.text)); known != nil {
			converted = protoreflect.ValueOfEnum(known.Number())
		}
	default:
		if number, err := strconv.ParseInt(v.text, 0, 32); err == nil {
			converted = protoreflect.ValueOfInt32(int32(number))
		}
	}
	switch {
	case !converted.IsValid():
		return fmt.Errorf("the option %s cannot be %s", f.Name(), v.text)
	case f.IsList():
		m.Mutable(f).List().Append(converted)
	default:
		m.Set(f, converted)
	}
	return nil
}
