package protoschema

import (
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestTheFilesOfCodeGeneratorsDeclareWhatProtocDoes(t *testing.T) {
	protoc := protocompile.WithStandardImports(protocompile.CompositeResolver{})
	withoutOptions := protocmp.IgnoreMessages(&descriptorpb.FileOptions{}, &descriptorpb.FieldOptions{})
	for _, name := range []string{"cpp_features", "java_features", "go_features", "compiler/plugin"} {
		path := "google/protobuf/" + name + ".proto"
		linked := must.Get(protodesc.NewFile(must.Get(ReadBuiltIn(path)).Source, protoregistry.GlobalFiles))
		want := protodesc.ToFileDescriptorProto(must.Get(protoc.FindFileByPath(path)).Desc)
		if diff := cmp.Diff(want, protodesc.ToFileDescriptorProto(linked), protocmp.Transform(), withoutOptions); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}
