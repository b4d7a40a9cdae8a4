package protoschema_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde/protoschema"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
)

func mustParse(text string) schema.Schema { return must.Get(protoschema.Parse(withSyntax(text), nil)) }

// numbered repeats a text, with a new number for each %[1]d.
func numbered(format string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i+1)
	}
	return text.String()
}

func TestRefusalsNameTheCause(t *testing.T) {
	t.Parallel()
	deep := func(opening, inside, closing string, depth int) string {
		return strings.Repeat(opening, depth) + inside + strings.Repeat(closing, depth)
	}
	for _, c := range []struct{ text, want string }{
		{"\n// nothing", "the schema is empty"},
		{"\nmessage M {\n  optional int32 a = 1\n}", "line 4, column 1: syntax error"},
		{"\nmessage M {\n  int32 a = 1;\n}", "line 3, column 3: a field in proto2 must be optional"},
		{"\nmessage M {\n  optional Lost a = 1;\n}", "line 3, column 3: the type Lost is unknown"},
		{`import "lost.proto"; message M { Lost a = 1; }`, "no reference named lost.proto"},
		{"\nedition = '2023';", "line 2, column 1: editions are not supported"},
		{"\nAAAA", "base 64, but not of a file descriptor"},
		{"\n" + inBase64(`message_type { name: "a b" }`), "a name or a default that a .proto file cannot have"},
		{"\n" + inBase64(deep(`message_type {`, deep(`nested_type {`, "", "}", 300), "}", 1)), "recursion"},
		{deep("message M {", "", "}", 101), "more than 1024 bytes or 100 parts"},
		{deep("message M {", "", "}", 100_000), "line 1, column 2835: it nests more than 256 brackets"},
		{"package " + strings.Repeat("a.", 1000) + "a;", "more than 1024 bytes or 100 parts"},
		{"message " + strings.Repeat("M", 100_000) + "{" + numbered("int32 f%[1]d = %[1]d;", 1000) + "}", "its names are too long"},
		{"option (a) = " + deep("{a:", "["+strings.Repeat("1,", 40_000)+"1]", "}", 250) + ";", "more than 16 MiB"},
		{"message M { extensions " + numbered("%d,", 2000) + "9999 [" + numbered("(a) = %d,", 2000) + "(a) = 0]; }", "more than 16 MiB"},
		{"option (confluent.file_meta)" + strings.Repeat(".a", 1000) + " = 1;", "it nests more than 256 brackets"},
	} {
		s, err := protoschema.Parse(withSyntax(c.text), nil)
		if err == nil {
			err = s.Validate()
		}
		if err == nil {
			_, err = s.Normalized()
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%.80s: got %v, want %s", c.text, err, c.want)
		}
	}
}

func TestErrorInAReferenceNamesIt(t *testing.T) {
	_, err := protoschema.Parse("message M {}", []schema.Source{{Name: "r.proto", Text: "message R {"}})
	if !strings.Contains(fmt.Sprint(err), "in the reference r.proto: line 1") {
		t.Error(err)
	}
}

func TestStoredEditionIsRead(t *testing.T) {
	const text = "edition = \"2023\";\n\nmessage M {\n  int32 a = 1 [features.field_presence = IMPLICIT];\n}\n"
	if got := must.Get(protoschema.Parse(text, nil)).Canonical(); got != text {
		t.Errorf("got %s", got)
	}
}

func TestFindingsSpeakOfTheRightSchema(t *testing.T) {
	earlier := mustParse(`package shop; message Order { int32 id = 1; oneof pay { string card = 2; } }`)
	next := mustParse(`package shop; message Order { string key = 1; oneof pay { string iban = 3; } }`)
	const keepType = "keep the field's type, and add a field with a new number for the new type"
	for direction, want := range map[schema.Direction][]string{
		schema.Backward: {
			"Order.card", "the oneof Order.pay of the new schema lacks the field card (number 2), " +
				"so it looks unset when the earlier schema sets that field", "keep the field in the oneof, and mark it as deprecated",
			"Order.key", "the field Order.key (number 1) changed its type from int32 to string, " +
				"so the new schema cannot read its values", keepType,
		},
		schema.Forward: {
			"Order.iban", "the oneof Order.pay of the earlier schema lacks the field iban (number 3), " +
				"so it looks unset when the new schema sets that field", "put the field outside of the oneof",
			"Order.key", "the field Order.key (number 1) changed its type from int32 to string, " +
				"so the earlier schema cannot read its values", keepType,
		},
	} {
		var got []string
		for _, i := range must.Get(next.Compare(earlier, direction, schema.NewBudget(1000))) {
			got = append(got, i.Path, i.Problem, i.Remedy)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q\nwant %q", got, want)
		}
	}
}

func TestComparisonKeepsItsBudget(t *testing.T) {
	wide := mustParse("message M {" + numbered("int32 f%[1]d = %[1]d;", 1000) + "}")
	if _, err := wide.Compare(wide, schema.Backward, schema.NewBudget(1000)); !errors.Is(err, schema.ErrTooCostly) {
		t.Errorf("with many fields: %v", err)
	}
	cyclic := mustParse(`message M { E e = 1; } message E { option map_entry = true; E key = 1; E value = 2; }`)
	if found, err := cyclic.Compare(cyclic, schema.Backward, schema.NewBudget(1000)); len(found) > 0 || err != nil {
		t.Errorf("with a map entry that contains itself: %v, %v", found, err)
	}
}

// FuzzParse checks that nothing panics, that a schema is compatible with itself, and that the texts of a valid one are stable.
func FuzzParse(f *testing.F) {
	for _, p := range oddPairs() {
		if raw, err := base64.StdEncoding.DecodeString(p.Earlier.Text); err == nil {
			p.Earlier.Text = string(raw)
		}
		f.Add(p.Earlier.Text)
	}
	f.Fuzz(func(t *testing.T, input string) {
		checkStable(t, input)
		checkStable(t, base64.StdEncoding.EncodeToString([]byte(input)))
	})
}

func checkStable(t *testing.T, text string) {
	s, err := protoschema.Parse(text, nil)
	if err != nil {
		return
	}
	for _, format := range formats {
		if formatted, err := s.Formatted(format); err != nil && formatted != "" {
			t.Errorf("the format %s gives a text and %v", format, err)
		}
	}
	if found, err := s.Compare(s, schema.Backward, schema.NewBudget(1_000_000)); len(found) > 0 {
		t.Errorf("it is incompatible with itself: %v, %v", found, err)
	}
	if s.Validate() != nil {
		return
	}
	if again := must.Get(protoschema.Parse(s.Canonical(), nil)).Canonical(); again != s.Canonical() {
		t.Errorf("%q becomes %q", s.Canonical(), again)
	}
	if normal, err := s.Normalized(); err == nil {
		if twice, err := must.Get(protoschema.Parse(normal, nil)).Normalized(); twice != normal {
			t.Errorf("normalized, %q becomes %q, %v", normal, twice, err)
		}
	}
}
