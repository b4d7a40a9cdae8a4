package serde

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/quire-log/quire/internal/serde/protoschema"
)

// compileProtobuf compiles the last source. The others are the files that it imports.
//
// Registries accept schemas that protoc refuses, so protoc's rules are not applied. A schema is refused only if it does not parse, or
// leaves the meaning of a record open: a field's type is unknown, or a name or a field number has two meanings.
// Each file takes three steps:
//
//  1. Package protoschema reads its text or its base 64 into a descriptor, and checks only the syntax.
//  2. This file loads its imports, and lists the types that its fields can name.
//  3. protobufreduce.go copies what affects a record into a descriptor that the Protobuf library accepts.
func compileProtobuf(ctx context.Context, sources []source) (*protobufSchema, error) {
	c := &protobufCompiler{ctx: ctx, sources: sources, files: map[string]*protobufFile{}}
	root, err := c.load(sources[len(sources)-1].Name)
	if err != nil {
		return nil, err
	}
	s := &protobufSchema{implicit: map[protoreflect.FullName]bool{}, mapEntries: map[protoreflect.FullName]bool{}}
	if s.types, err = c.registerTypes(); err != nil {
		return nil, err
	}
	s.findRedefined(root.built, map[string]bool{})
	// For a file that has only one public import and no messages, Java's serializer counts the messages of the imported file.
	for len(root.Source.MessageType) == 0 && len(root.Source.Dependency) == 1 && len(root.public) > 0 {
		root = root.public[0]
	}
	s.file = root.built
	for _, t := range root.types {
		s.implicit[t.name], s.mapEntries[t.name] = root.Implicit[t.message], t.isMapEntry
	}
	return s, nil
}

// A protobufCompiler compiles one schema with its imports.
type protobufCompiler struct {
	ctx     context.Context
	sources []source
	files   map[string]*protobufFile // by path
	ordered []*protobufFile          // each file follows its imports
	// referenceBytes is the total length of the type names that fields resolved to.
	referenceBytes int
}

// A protobufFile is one file of a schema.
type protobufFile struct {
	protoschema.File
	visible []*protobufFile // the other files whose types it can name
	public  []*protobufFile // those of visible that it passes on to a file that imports it
	missing []string        // the imports for which the schema has no reference
	types   map[protoreflect.FullName]*protobufType

	built      protoreflect.FileDescriptor // nil while its imports are loaded
	messages   map[protoreflect.FullName]protoreflect.MessageDescriptor
	extensions []protoreflect.ExtensionDescriptor
}

// A protobufType is the declaration of a message or an enum.
type protobufType struct {
	file *protobufFile
	name protoreflect.FullName // in the built file, where only a map entry has another name than in the source

	message    *descriptorpb.DescriptorProto
	members    nameSet // the names in the message's scope
	isMapEntry bool

	enum      *descriptorpb.EnumDescriptorProto
	builtEnum protoreflect.EnumDescriptor // nil if the enum has no values
}

// load compiles a file after its imports. An import that the schema lacks is an error only when a field needs it.
func (c *protobufCompiler) load(path string) (*protobufFile, error) {
	if f := c.files[path]; f != nil {
		if f.built == nil {
			return nil, fmt.Errorf("its imports have a cycle through %s", path)
		}
		return f, nil
	}
	if err := c.checkLimits(); err != nil {
		return nil, err
	}
	parsed, err := readProtobufFile(c.sources, path)
	if err != nil {
		return nil, err
	}
	f := &protobufFile{File: parsed, types: map[protoreflect.FullName]*protobufType{}}
	c.files[path] = f
	isPublic := map[int]bool{}
	for _, i := range f.Source.PublicDependency {
		isPublic[int(i)] = true
	}
	for i, name := range f.Source.Dependency {
		imported, err := c.load(name)
		if errors.Is(err, fs.ErrNotExist) {
			f.missing = append(f.missing, name)
			continue
		} else if err != nil {
			return nil, err
		}
		f.visible = appendWithPublicImports(f.visible, imported)
		if isPublic[i] {
			f.public = appendWithPublicImports(f.public, imported)
		}
	}
	if err := c.build(f); err != nil {
		return nil, err
	}
	c.ordered = append(c.ordered, f)
	return f, nil
}

// readProtobufFile finds a file among a schema's sources and the built-in imports, or returns fs.ErrNotExist. keeps I3
func readProtobufFile(sources []source, path string) (protoschema.File, error) {
	if i := slices.IndexFunc(sources, func(s source) bool { return s.Name == path }); i >= 0 && !isStandardImport(path) {
		return protoschema.ReadFile(sources[i], sources[:i])
	}
	return protoschema.ReadBuiltIn(path)
}

// isStandardImport reports whether a file defines well-known types that have a JSON form of their own.
func isStandardImport(path string) bool {
	name, ok := strings.CutPrefix(path, "google/protobuf/")
	files := []string{"any.proto", "duration.proto", "field_mask.proto", "struct.proto", "timestamp.proto", "wrappers.proto"}
	return ok && slices.Contains(files, name)
}

// appendWithPublicImports appends those of a file and its public imports that are not in files yet.
func appendWithPublicImports(files []*protobufFile, imported *protobufFile) []*protobufFile {
	if slices.Contains(files, imported) {
		return files
	}
	files = append(files, imported)
	for _, f := range imported.public {
		files = appendWithPublicImports(files, f)
	}
	return files
}

// checkLimits fails once the compilation has taken too much time or memory. keeps I2
func (c *protobufCompiler) checkLimits() error {
	if c.referenceBytes > protoschema.NamesBytesMax {
		return protoschema.ErrLongNames
	}
	return c.ctx.Err()
}

// build makes the descriptors of a file whose imports are loaded.
func (c *protobufCompiler) build(f *protobufFile) error {
	top := &protobufType{name: protoreflect.FullName(f.Source.GetPackage()), message: protoschema.TopOf(f.Source)}
	if err := f.declareMembers(top); err != nil {
		return err
	}
	r := &protobufReducer{compiler: c, file: f, external: map[protoreflect.FullName]protoreflect.Descriptor{}}
	reduced, err := r.reduceFile(top)
	if err != nil {
		return err
	}
	if f.built, err = protodesc.NewFile(reduced, r); err != nil {
		return err
	}
	f.messages = map[protoreflect.FullName]protoreflect.MessageDescriptor{}
	f.collect(f.built.Messages(), f.built.Extensions())
	return nil
}

// declareMembers adds the types inside a message, or at the top of the file, to f.types.
func (f *protobufFile) declareMembers(parent *protobufType) error {
	declare := func(name string, t *protobufType) error {
		fullName := parent.name.Append(protoreflect.Name(name))
		if f.types[fullName] != nil {
			return fmt.Errorf("it declares %s twice", fullName)
		}
		t.file, t.name, f.types[fullName] = f, fullName, t
		return nil
	}
	parent.members = nameSet{}
	for _, field := range parent.message.Field {
		parent.members[field.GetName()] = true
	}
	for _, m := range parent.message.NestedType {
		if !isMapEntry(m) {
			parent.members[m.GetName()] = true
		}
	}
	for _, m := range parent.message.NestedType {
		t := &protobufType{message: m, isMapEntry: isMapEntry(m)}
		if err := declare(m.GetName(), t); err != nil {
			return err
		}
		if t.isMapEntry { // its name may be the one that reduceMap needs
			t.name = parent.name.Append(protoreflect.Name(parent.members.addUnique("MapEntry")))
		}
		if err := f.declareMembers(t); err != nil {
			return err
		}
	}
	for _, e := range parent.message.EnumType {
		built, err := buildEnum(f.Source.GetName(), parent.name, e)
		if err != nil {
			return err
		}
		if err := declare(e.GetName(), &protobufType{enum: e, builtEnum: built}); err != nil {
			return err
		}
	}
	return nil
}

// resolve finds the type that a name means in a scope of a file. It tries the innermost scope first.
func (c *protobufCompiler) resolve(f *protobufFile, scope protoreflect.FullName, name string) (*protobufType, error) {
	relative, isAbsolute := strings.CutPrefix(name, ".")
	if isAbsolute {
		scope = ""
	}
	for ; ; scope = scope.Parent() {
		if err := c.checkLimits(); err != nil {
			return nil, err
		}
		t, err := f.find(scope.Append(protoreflect.Name(relative)))
		if err == nil && t == nil && scope == "" {
			t, err = c.importBuiltIn(f, protoreflect.FullName(relative))
		}
		switch {
		case err != nil:
			return nil, err
		case t != nil:
			c.referenceBytes += len(t.name)
			return t, nil
		case scope == "" && len(f.missing) > 0:
			missing := strings.Join(f.missing, " or ")
			return nil, fmt.Errorf("the type %s is unknown, and the schema has no reference named %s", name, missing)
		case scope == "":
			return nil, fmt.Errorf("the type %s is unknown", name)
		}
	}
}

// importBuiltIn returns a type that registries know without an import, or nil. It adds the import to f.
func (c *protobufCompiler) importBuiltIn(f *protobufFile, name protoreflect.FullName) (*protobufType, error) {
	path := protoschema.BuiltInPath(name)
	if path == "" {
		return nil, nil
	}
	imported, err := c.load(path)
	if err != nil {
		return nil, err
	}
	f.visible = appendWithPublicImports(f.visible, imported)
	return imported.types[name], nil
}

// find returns the type with a full name from the file or else from its imports, or nil.
func (f *protobufFile) find(name protoreflect.FullName) (found *protobufType, _ error) {
	if t := f.types[name]; t != nil {
		return t, nil
	}
	for _, imported := range f.visible {
		switch t := imported.types[name]; {
		case t == nil:
		case found == nil:
			found = t
		case !proto.Equal(t.message, found.message) || !proto.Equal(t.enum, found.enum):
			return nil, fmt.Errorf("%s and %s declare %s differently", found.file.Source.GetName(), t.file.Source.GetName(), name)
		}
	}
	return found, nil
}

// collect records built messages and extensions, and those nested in the messages.
func (f *protobufFile) collect(messages protoreflect.MessageDescriptors, extensions protoreflect.ExtensionDescriptors) {
	for i := range extensions.Len() {
		f.extensions = append(f.extensions, extensions.Get(i))
	}
	for _, m := range listOf(messages) {
		f.messages[m.FullName()] = m
		f.collect(m.Messages(), m.Extensions())
	}
}

// registerTypes returns the messages that an Any can hold, and the extensions. A file's names hide those of its imports.
// Extensions that share a field number are left out, so such a field is shown by its number.
func (c *protobufCompiler) registerTypes() (*protoregistry.Types, error) {
	type extendedField struct {
		message protoreflect.FullName
		number  protoreflect.FieldNumber
	}
	claims := map[extendedField]int{}
	for _, f := range c.ordered {
		for _, x := range f.extensions {
			claims[extendedField{x.ContainingMessage().FullName(), x.Number()}]++
		}
	}
	types, names := &protoregistry.Types{}, nameSet{}
	var err error
	for _, f := range slices.Backward(c.ordered) {
		for name, m := range f.messages {
			if names.add(string(name)) {
				err = errors.Join(err, types.RegisterMessage(dynamicpb.NewMessageType(m)))
			}
		}
		for _, x := range f.extensions {
			if claims[extendedField{x.ContainingMessage().FullName(), x.Number()}] == 1 && names.add(string(x.FullName())) {
				err = errors.Join(err, types.RegisterExtension(dynamicpb.NewExtensionType(x)))
			}
		}
	}
	return types, err
}

// A nameSet holds the names that are taken in one scope.
type nameSet map[string]bool

// add takes a name, and reports whether it was free.
func (s nameSet) add(name string) bool {
	wasFree := !s[name]
	s[name] = true
	return wasFree
}

// addUnique takes and returns the name or, if that is taken, the name with a number after it.
func (s nameSet) addUnique(name string) string {
	unique := name
	for i := len(s); !s.add(unique); i++ {
		unique = fmt.Sprintf("%s_%d", name, i)
	}
	return unique
}
