package protoschema

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A File is what a decoder needs of a file as its author wrote it. It has what a registry's text loses, such as editions and groups.
// Its type names are not resolved, and it may break any rule of protoc.
type File struct {
	Source *descriptorpb.FileDescriptorProto
	// Implicit has the messages that the parser added for a map or a group.
	Implicit map[*descriptorpb.DescriptorProto]bool
}

// ReadFile reads the text of a file, or its descriptor in base 64. It accepts every file that can be registered with those references.
func ReadFile(source schema.Source, references []schema.Source) (File, error) {
	descriptor, err := decodeDescriptor(source.Text)
	if err != nil {
		return File{}, err
	}
	if descriptor == nil {
		f, err := readText(source.Name, source.Text)
		if err == nil {
			return f, nil
		}
		// The library has limits that a registry lacks, such as 31 messages inside each other.
		if descriptor = registeredDescriptor(source.Text, references); descriptor == nil {
			return File{}, err
		}
	}
	descriptor.Name = &source.Name
	return File{Source: descriptor}, nil
}

// registeredDescriptor returns the descriptor that a registry serves for a text, or nil.
func registeredDescriptor(text string, references []schema.Source) *descriptorpb.FileDescriptorProto {
	parsed, err := Parse(text, references)
	if err != nil {
		return nil
	}
	s := parsed.(*protoSchema)
	descriptor, err := describe(s.file, s.names())
	if err != nil {
		return nil
	}
	return descriptor
}

// TopOf returns the declarations at the top of a file as those of a message without a name.
func TopOf(file *descriptorpb.FileDescriptorProto) *descriptorpb.DescriptorProto {
	return &descriptorpb.DescriptorProto{NestedType: file.MessageType, EnumType: file.EnumType, Extension: file.Extension}
}

// harmlessErrors are parts of the messages of rules that the parser checks even without validation, and that do not affect a record.
// The parser's errors have no types. Edition 2024 encodes as 2023 does.
var harmlessErrors = []string{
	"is already reserved", "to reserved names with", "disallowed reserved range", "range start ", "range end ", "start must be <= end",
	"oneof must contain at least one field", "extend sections must define", "starts with a capital letter", `edition value "2024"`,
}

func ignoreHarmless(err reporter.ErrorWithPos) error {
	message := err.Unwrap().Error()
	if slices.ContainsFunc(harmlessErrors, func(part string) bool { return strings.Contains(message, part) }) {
		return nil
	}
	return err
}

// readText parses the text of a file. It interprets only the options that affect a record or its JSON.
func readText(path, text string) (_ File, err error) {
	defer catchPanic(&err)
	tree, err := parseSyntax(path, text)
	if err != nil {
		return File{}, err
	}
	result, err := parser.ResultFromAST(tree, false, reporter.NewHandler(reporter.NewReporter(ignoreHarmless, nil)))
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // ErrInvalidSource means that all errors were ignored
		return File{}, err
	}
	p := File{Source: result.FileDescriptorProto(), Implicit: map[*descriptorpb.DescriptorProto]bool{}}
	if tree.Edition != nil {
		p.Source.Edition = descriptorpb.Edition(descriptorpb.Edition_value["EDITION_"+tree.Edition.Edition.AsString()]).Enum()
	}
	if options := p.Source.Options; options != nil {
		if options.Features, err = p.parseFeatures(options.UninterpretedOption); err != nil {
			return File{}, err
		}
	}
	return p, p.interpretMembers(result, TopOf(p.Source))
}

// interpretMembers interprets the options of everything inside a message, and notes which of its messages are implicit.
func (p File) interpretMembers(result parser.Result, parent *descriptorpb.DescriptorProto) error {
	// The name that the parser gives to the entry of a map may be that of a declared message. This one cannot be.
	entryName := func(field string) *string { return new("map<" + field + ">") }
	for _, f := range slices.Concat(parent.Field, parent.Extension) {
		if _, isMap := result.FieldNode(f).(*ast.MapFieldNode); isMap {
			f.TypeName = entryName(f.GetName())
		}
		if err := p.interpretField(f); err != nil {
			return err
		}
	}
	for _, m := range parent.NestedType {
		switch node := result.MessageNode(m).(type) {
		case *ast.SyntheticMapEntryNode:
			p.Implicit[m] = true
			m.Name = entryName(node.Name.Val)
		case *ast.SyntheticGroupMessageNode:
			p.Implicit[m] = true
		}
		for _, option := range m.GetOptions().GetUninterpretedOption() {
			switch optionName(option) {
			case "map_entry":
				m.Options.MapEntry = new(isTrue(option))
			case "message_set_wire_format":
				m.Options.MessageSetWireFormat = new(isTrue(option))
			}
		}
		if err := p.interpretMembers(result, m); err != nil {
			return err
		}
	}
	return nil
}

func (p File) interpretField(f *descriptorpb.FieldDescriptorProto) (err error) {
	if f.Options == nil {
		return nil
	}
	for _, option := range f.Options.UninterpretedOption {
		switch optionName(option) {
		case "json_name":
			f.JsonName = new(string(option.StringValue))
		case "packed":
			f.Options.Packed = new(isTrue(option))
		}
	}
	f.Options.Features, err = p.parseFeatures(f.Options.UninterpretedOption)
	return err
}

// parseFeatures returns the features that options set. Only a file with an edition has features.
func (p File) parseFeatures(options []*descriptorpb.UninterpretedOption) (*descriptorpb.FeatureSet, error) {
	features := &descriptorpb.FeatureSet{}
	if p.Source.Edition == nil {
		return features, nil
	}
	for _, option := range options {
		var text string
		switch name := optionName(option); name {
		case "features":
			text = option.GetAggregateValue()
		case "features.field_presence", "features.message_encoding", "features.repeated_field_encoding", "features.utf8_validation":
			text = strings.TrimPrefix(name, "features.") + ":" + option.GetIdentifierValue()
		default:
			continue
		}
		set := &descriptorpb.FeatureSet{}
		if err := (prototext.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(text), set); err != nil {
			return nil, fmt.Errorf("its option %s is invalid: %w", optionName(option), err)
		}
		proto.Merge(features, set)
	}
	return features, nil
}

// optionName returns the dotted name of an option, or "" for a custom option.
func optionName(option *descriptorpb.UninterpretedOption) string {
	var parts []string
	for _, part := range option.Name {
		if part.GetIsExtension() {
			return ""
		}
		parts = append(parts, part.GetNamePart())
	}
	return strings.Join(parts, ".")
}

func isTrue(option *descriptorpb.UninterpretedOption) bool {
	return option.GetIdentifierValue() == "true" || string(option.StringValue) == "true"
}
