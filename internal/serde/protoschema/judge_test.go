package protoschema_test

import (
	"encoding/base64"
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/quire-log/quire/internal/serde/protoschema"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

var (
	seed  = flag.Uint64("seed", 20261230, "the seed of the pairs that are recorded")
	count = flag.Uint64("pairs", 2000, "how many pairs are recorded")
)

func generatePairs() (pairs []schemajudge.Pair) {
	for i := range *count {
		pairs = append(pairs, generatePair(*seed, i))
	}
	return pairs
}

// parse also refuses a schema if a registry would have refused one of its references.
func parse(text string, references []schema.Source) (schema.Schema, error) {
	for i, r := range references {
		s, err := protoschema.Parse(r.Text, references[:i])
		if err == nil {
			err = s.Validate()
		}
		if err != nil {
			return nil, err
		}
	}
	return protoschema.Parse(text, references)
}

func oddPairs() (pairs []schemajudge.Pair) {
	version := func(text string) schemajudge.Version {
		reference, text, hasReference := strings.Cut(text, "<-")
		if !hasReference {
			return schemajudge.Version{Text: withSyntax(reference)}
		}
		return schemajudge.Version{Text: withSyntax(text), References: []schema.Source{{Name: "r.proto", Text: withSyntax(reference)}}}
	}
	for _, text := range slices.Concat(oddSchemas, slices.Sorted(maps.Keys(differences))) {
		earlier, next, isPair := strings.Cut(text, "=>")
		pair := schemajudge.Pair{Name: text, Earlier: version(earlier), Formats: formats}
		if isPair {
			pair.New = version(next)
		}
		pairs = append(pairs, pair)
	}
	for _, text := range oddDescriptors {
		pairs = append(pairs, schemajudge.Pair{Name: text, Earlier: schemajudge.Version{Text: inBase64(text)}, Formats: formats})
	}
	return pairs
}

func withSyntax(text string) string {
	if strings.HasPrefix(text, "\n") {
		return text
	}
	return `syntax = "proto3"; ` + text
}

func inBase64(text string) string {
	file := &descriptorpb.FileDescriptorProto{}
	if err := prototext.Unmarshal([]byte(text), file); err != nil {
		panic(err)
	}
	return base64.StdEncoding.EncodeToString(must.Get(proto.Marshal(file)))
}

func TestJudgeOnOddSchemas(t *testing.T) {
	t.Parallel()
	cases := schemajudge.Cases(t, "testdata/odd.json.zst", "PROTOBUF", oddPairs)
	if len(cases) != len(oddPairs()) {
		t.Errorf("%d of %d odd schemas are recorded", len(cases), len(oddPairs()))
	}
	unseen := maps.Clone(differences)
	schemajudge.Replay(t, cases, parse, func(d schemajudge.Difference) bool {
		delete(unseen, d.Name)
		return differences[d.Name] == d.Aspect
	})
	for text := range unseen {
		t.Errorf("this is no difference any more: %s", text)
	}
}

func TestJudgeOnGeneratedPairs(t *testing.T) {
	t.Parallel()
	cases := schemajudge.Cases(t, "testdata/generated.json.zst", "PROTOBUF", generatePairs)
	// All pairs take several seconds, mostly in the library's parser.
	cases = cases[:min(len(cases), golden.Scale(250, len(cases)))]
	schemajudge.Replay(t, cases, parse, func(d schemajudge.Difference) bool {
		// Confluent's registry stores a descriptor's default such as 1e+20, cannot parse it again, and then refuses every change.
		return d.Want == "incompatible []" && strings.Contains(d.Answers.Earlier.Canonical+d.Answers.New.Canonical, "e+")
	})
}
