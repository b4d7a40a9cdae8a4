package serde

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	labelOptional = descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL
	labelRequired = descriptorpb.FieldDescriptorProto_LABEL_REQUIRED
	labelRepeated = descriptorpb.FieldDescriptorProto_LABEL_REPEATED
)

// A protobufReducer copies the names, numbers, types and labels of one file into a descriptor that the Protobuf library accepts.
// It copies no services, reserved names and numbers, defaults or other options, so the rules about those cannot refuse a schema.
// The copy has edition 2023, in which each field can state its own encoding.
type protobufReducer struct {
	compiler *protobufCompiler
	file     *protobufFile
	features *descriptorpb.FeatureSet // the defaults of the file's fields
	// external has the enums and the imported messages that the copy refers to.
	external map[protoreflect.FullName]protoreflect.Descriptor
}

// FindFileByPath implements protodesc.Resolver.
func (r *protobufReducer) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	return r.compiler.files[path].built, nil
}

// FindDescriptorByName implements protodesc.Resolver.
func (r *protobufReducer) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	if d := r.external[name]; d != nil {
		return d, nil
	}
	return nil, protoregistry.NotFound
}

// reference returns the name by which the copy refers to a type.
func (r *protobufReducer) reference(t *protobufType) *string {
	if t.message != nil && t.file == r.file {
		return new("." + string(t.name))
	}
	name := t.name.Append("_") // the type's own name may also be that of a field in the copy
	if t.message != nil {
		r.external[name] = t.file.messages[t.name]
	} else {
		r.external[name] = t.builtEnum
	}
	return new("." + string(name))
}

func (r *protobufReducer) reduceFile(top *protobufType) (_ *descriptorpb.FileDescriptorProto, err error) {
	source := r.file.Source
	if r.features, err = fileFeatures(source); err != nil {
		return nil, err
	}
	members, err := r.reduceMessage(top)
	if err != nil {
		return nil, err
	}
	reduced := &descriptorpb.FileDescriptorProto{
		Name: source.Name, Package: source.Package, Syntax: new("editions"), Edition: descriptorpb.Edition_EDITION_2023.Enum(),
		MessageType: members.NestedType, Extension: members.Extension,
	}
	for _, imported := range r.file.visible {
		reduced.Dependency = append(reduced.Dependency, imported.Source.GetName())
	}
	return reduced, r.compiler.checkLimits()
}

// fileFeatures returns how a file's syntax or edition encodes fields.
func fileFeatures(file *descriptorpb.FileDescriptorProto) (*descriptorpb.FeatureSet, error) {
	features := &descriptorpb.FeatureSet{
		FieldPresence:         descriptorpb.FeatureSet_EXPLICIT.Enum(),
		RepeatedFieldEncoding: descriptorpb.FeatureSet_PACKED.Enum(),
		Utf8Validation:        descriptorpb.FeatureSet_VERIFY.Enum(),
	}
	switch syntax, edition := file.GetSyntax(), file.GetEdition(); {
	case syntax == "" || syntax == "proto2":
		features.RepeatedFieldEncoding = descriptorpb.FeatureSet_EXPANDED.Enum()
		features.Utf8Validation = descriptorpb.FeatureSet_NONE.Enum()
	case syntax == "proto3":
		features.FieldPresence = descriptorpb.FeatureSet_IMPLICIT.Enum()
	case syntax != "editions":
		return nil, fmt.Errorf("its syntax %q is unknown", syntax)
	case edition == descriptorpb.Edition_EDITION_2023 || edition == descriptorpb.Edition_EDITION_2024:
		proto.Merge(features, file.GetOptions().GetFeatures())
	default:
		return nil, fmt.Errorf("its edition %v is unknown", edition)
	}
	return features, nil
}

// reduceMessage copies a message. Nested messages keep their positions, to which a record's message indexes refer.
func (r *protobufReducer) reduceMessage(t *protobufType) (*descriptorpb.DescriptorProto, error) {
	reduced := &descriptorpb.DescriptorProto{Name: new(string(t.name.Name()))}
	for _, m := range t.message.NestedType {
		nested, err := r.reduceMessage(r.file.types[t.name.Append(protoreflect.Name(m.GetName()))])
		if err != nil {
			return nil, err
		}
		reduced.NestedType = append(reduced.NestedType, nested)
	}
	for _, f := range t.message.Field {
		field, target, err := r.reduceField(t, f)
		if err != nil {
			return nil, fmt.Errorf("in the field %s.%s, %w", t.name, f.GetName(), err)
		}
		if entry := r.reduceMap(t, field, target); entry != nil {
			reduced.NestedType = append(reduced.NestedType, entry)
		}
		reduced.Field = append(reduced.Field, field)
	}
	setJSONNames(t.message.Field, reduced.Field)
	if err := setOneofs(t, reduced); err != nil {
		return nil, err
	}
	if len(t.message.ExtensionRange) > 0 {
		reduced.ExtensionRange = unusedNumbers(reduced.Field)
	}
	for _, f := range t.message.Extension {
		if extension := r.reduceExtension(t, f); extension != nil {
			reduced.Extension = append(reduced.Extension, extension)
		}
	}
	return reduced, nil
}

// reduceField copies a field of parent. It also returns the field's message or enum, if it has one.
func (r *protobufReducer) reduceField(parent *protobufType, f *descriptorpb.FieldDescriptorProto) (
	_ *descriptorpb.FieldDescriptorProto, target *protobufType, err error,
) {
	own := f.GetOptions().GetFeatures()
	presence := cmp.Or(own.GetFieldPresence(), r.features.GetFieldPresence())
	features := &descriptorpb.FeatureSet{
		RepeatedFieldEncoding: cmp.Or(own.GetRepeatedFieldEncoding(), r.features.GetRepeatedFieldEncoding()).Enum(),
		Utf8Validation:        cmp.Or(own.GetUtf8Validation(), r.features.GetUtf8Validation()).Enum(),
	}
	reduced := &descriptorpb.FieldDescriptorProto{
		Name: f.Name, Number: f.Number, Label: f.GetLabel().Enum(), Type: f.Type, Options: &descriptorpb.FieldOptions{Features: features},
	}
	if f.Options != nil {
		reduced.Options.Packed = f.Options.Packed
	}
	switch {
	case f.GetLabel() != labelOptional || f.GetProto3Optional() || f.OneofIndex != nil:
	case presence == descriptorpb.FeatureSet_LEGACY_REQUIRED:
		reduced.Label = labelRequired.Enum()
	case presence == descriptorpb.FeatureSet_IMPLICIT:
		features.FieldPresence = presence.Enum()
	}
	if f.GetTypeName() == "" {
		return reduced, nil, nil
	}
	if target, err = r.compiler.resolve(r.file, parent.name, f.GetTypeName()); err != nil {
		return nil, nil, err
	}
	switch {
	case target.message != nil:
		isDelimited := cmp.Or(own.GetMessageEncoding(), r.features.GetMessageEncoding()) == descriptorpb.FeatureSet_DELIMITED
		isOfMap := target.isMapEntry || parent.isMapEntry
		reduced.Type, reduced.TypeName = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(), r.reference(target)
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP || (isDelimited && !isOfMap) {
			reduced.Type = descriptorpb.FieldDescriptorProto_TYPE_GROUP.Enum()
		}
	case target.builtEnum == nil: // an enum without names is shown by number
		reduced.Type = descriptorpb.FieldDescriptorProto_TYPE_INT32.Enum()
	default:
		reduced.Type, reduced.TypeName = descriptorpb.FieldDescriptorProto_TYPE_ENUM.Enum(), r.reference(target)
		// For Java, an absent field has the enum's first value. If that is not zero, a zero must be written, which takes presence.
		if first := target.enum.Value[0]; first.GetNumber() != 0 && features.FieldPresence != nil {
			features.FieldPresence, reduced.DefaultValue = nil, first.Name
		}
	}
	return reduced, target, nil
}

// isMapEntry reports whether a message is marked as the entry of a map, and has only a key and a value.
func isMapEntry(m *descriptorpb.DescriptorProto) bool {
	has := func(number int32) bool {
		return slices.ContainsFunc(m.Field, func(f *descriptorpb.FieldDescriptorProto) bool {
			return f.GetNumber() == number && f.GetLabel() != labelRepeated
		})
	}
	return m.GetOptions().GetMapEntry() && len(m.Field) == 2 && has(1) && has(2) && len(m.NestedType)+len(m.EnumType) == 0
}

// reduceMap turns a copied field of parent into a map if it is a list of map entries. It returns the new entry that the field then
// refers to, which has the name and place that the library requires. Otherwise, or if the library has no such map, it returns nil,
// and the field stays a list, which has the same encoding.
func (r *protobufReducer) reduceMap(
	parent *protobufType, field *descriptorpb.FieldDescriptorProto, target *protobufType,
) *descriptorpb.DescriptorProto {
	if target == nil || !target.isMapEntry || target.file != r.file || field.GetLabel() != labelRepeated {
		return nil
	}
	pair := make([]*descriptorpb.FieldDescriptorProto, 2)
	for _, f := range target.message.Field {
		reduced, typ, err := r.reduceField(target, f)
		if err != nil { // reduceMessage reports it for the entry itself
			return nil
		}
		if typ != nil && typ.builtEnum != nil && typ.enum.Value[0].GetNumber() != 0 {
			return nil
		}
		reduced.Label, reduced.Options.Features.Utf8Validation = labelOptional.Enum(), field.Options.Features.Utf8Validation
		pair[f.GetNumber()-1] = reduced
	}
	pair[0].Name, pair[1].Name = new("key"), new("value")
	switch protoreflect.Kind(pair[0].GetType()) {
	case protoreflect.FloatKind, protoreflect.DoubleKind, protoreflect.BytesKind,
		protoreflect.EnumKind, protoreflect.MessageKind, protoreflect.GroupKind:
		return nil
	}
	name := protoreflect.Name(camelCase("_"+field.GetName()) + "Entry")
	if !name.IsValid() || !parent.members.add(string(name)) {
		return nil
	}
	field.TypeName = new("." + string(parent.name.Append(name)))
	return &descriptorpb.DescriptorProto{Name: new(string(name)), Field: pair, Options: &descriptorpb.MessageOptions{MapEntry: new(true)}}
}

// reduceExtension copies an extension that is declared in scope, or returns nil if it cannot be used. Most extensions only declare
// custom options, so that is no error. A record that has such a field shows it as an unknown one.
func (r *protobufReducer) reduceExtension(scope *protobufType, f *descriptorpb.FieldDescriptorProto) *descriptorpb.FieldDescriptorProto {
	extended, err := r.compiler.resolve(r.file, scope.name, f.GetExtendee())
	if err != nil || len(extended.message.GetExtensionRange()) == 0 {
		return nil
	}
	if extended.message.GetOptions().GetMessageSetWireFormat() { // the library lacks that encoding
		return nil
	}
	number := protowire.Number(f.GetNumber())
	isReserved := number >= protowire.FirstReservedNumber && number <= protowire.LastReservedNumber
	isTaken := slices.ContainsFunc(extended.message.Field, func(other *descriptorpb.FieldDescriptorProto) bool {
		return other.GetNumber() == f.GetNumber()
	})
	reduced, _, err := r.reduceField(scope, f)
	if err != nil || !number.IsValid() || isReserved || isTaken || !scope.members.add(f.GetName()) {
		return nil
	}
	reduced.Extendee, reduced.DefaultValue = r.reference(extended), nil
	if reduced.GetLabel() == labelRequired {
		reduced.Label = labelOptional.Enum()
	}
	return reduced
}

// unusedNumbers returns the ranges of the numbers that no field has.
func unusedNumbers(fields []*descriptorpb.FieldDescriptorProto) (ranges []*descriptorpb.DescriptorProto_ExtensionRange) {
	ends := []int32{int32(protowire.MaxValidNumber) + 1}
	for _, f := range fields {
		ends = append(ends, f.GetNumber())
	}
	slices.Sort(ends)
	start := int32(1)
	for _, end := range ends {
		if start < end {
			ranges = append(ranges, &descriptorpb.DescriptorProto_ExtensionRange{Start: new(start), End: new(end)})
		}
		start = end + 1
	}
	return ranges
}

// setJSONNames gives each copied field its JSON name, unless that could mean another field too. Such a field has only its own name.
func setJSONNames(source, reduced []*descriptorpb.FieldDescriptorProto) {
	uses := map[string]int{}
	for i, f := range source {
		name := cmp.Or(f.GetJsonName(), camelCase(f.GetName()))
		reduced[i].JsonName = &name
		uses[f.GetName()]++
		if name != f.GetName() {
			uses[name]++
		}
	}
	for _, f := range reduced {
		if uses[f.GetJsonName()] > 1 {
			f.JsonName = f.Name
		}
	}
}

// camelCase removes each underscore, and capitalizes the letter after it.
func camelCase(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words[1:] {
		words[i+1] = strings.ToUpper(word[:min(1, len(word))]) + word[min(1, len(word)):]
	}
	return strings.Join(words, "")
}

// setOneofs copies the oneofs of t that have fields. It moves the fields of each together, as the library requires.
func setOneofs(t *protobufType, reduced *descriptorpb.DescriptorProto) error {
	var runs [][]*descriptorpb.FieldDescriptorProto // each is a oneof, or a field outside of any
	runOf := map[int32]int{}                        // by the oneof's index in the source
	for i, f := range t.message.Field {
		field, index := reduced.Field[i], f.GetOneofIndex()
		run, isKnown := runOf[index]
		switch {
		case f.OneofIndex == nil || f.GetLabel() != labelOptional:
			runs = append(runs, []*descriptorpb.FieldDescriptorProto{field})
		case index < 0 || int(index) >= len(t.message.OneofDecl):
			return fmt.Errorf("the field %s.%s is in a oneof that does not exist", t.name, f.GetName())
		case isKnown:
			field.OneofIndex = runs[run][0].OneofIndex
			runs[run] = append(runs[run], field)
		default:
			field.OneofIndex, runOf[index] = new(int32(len(reduced.OneofDecl))), len(runs)
			runs = append(runs, []*descriptorpb.FieldDescriptorProto{field})
			name := t.members.addUnique(t.message.OneofDecl[index].GetName())
			reduced.OneofDecl = append(reduced.OneofDecl, &descriptorpb.OneofDescriptorProto{Name: &name})
		}
	}
	reduced.Field = slices.Concat(runs...)
	return nil
}

// buildEnum builds an enum in a file of its own, where the names of its values cannot conflict with those of another enum.
// It returns nil for an enum without values. path is the file that declares the enum.
func buildEnum(path string, scope protoreflect.FullName, e *descriptorpb.EnumDescriptorProto) (protoreflect.EnumDescriptor, error) {
	if len(e.Value) == 0 {
		return nil, nil
	}
	reduced := &descriptorpb.EnumDescriptorProto{}
	names, numbers := nameSet{}, map[int32]bool{}
	for _, v := range e.Value {
		if !names.add(v.GetName()) {
			return nil, fmt.Errorf("the enum %s has two values named %s", e.GetName(), v.GetName())
		}
		numbers[v.GetNumber()] = true
		reduced.Value = append(reduced.Value, &descriptorpb.EnumValueDescriptorProto{Name: v.Name, Number: new(v.GetNumber())})
	}
	reduced.Name = new(names.addUnique(e.GetName()))
	reduced.Options = &descriptorpb.EnumOptions{AllowAlias: new(len(numbers) < len(e.Value))}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: &path, Package: new(string(scope)), EnumType: []*descriptorpb.EnumDescriptorProto{reduced},
	}, nil)
	if err != nil {
		return nil, err
	}
	return openEnum{file.Enums().Get(0)}, nil
}

// An openEnum is an enum that was built as a closed one, whose values have the fewest rules, and is used as an open one, which any
// field may have as its type. The library reads and writes both kinds alike.
type openEnum struct{ protoreflect.EnumDescriptor }

func (openEnum) IsClosed() bool { return false }
