package protoschema

import (
	"strings"
	"testing"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"

	"github.com/quire-log/quire/internal/testing/must"
)

// A new version of the parser may reword an error. Records of such a schema would then stop being decoded.
func TestTheParserStillHasEachHarmlessError(t *testing.T) {
	files := map[string]string{
		"is already reserved":                   `message A { reserved "a", "a"; }`,
		"to reserved names with":                `message A { reserved a; }`,
		"disallowed reserved range":             `message A { optional int32 a = 19000; }`,
		"range start ":                          `message A { reserved 0 to 1; }`,
		"range end ":                            `message A { reserved 1 to 536870912; }`,
		"start must be <= end":                  `message A { reserved 2 to 1; }`,
		"oneof must contain at least one field": `message A { oneof a {} }`,
		"extend sections must define":           `message A {} extend A {}`,
		"starts with a capital letter":          `message A { optional group a = 1 {} }`,
		`edition value "2024"`:                  `edition = "2024"; message A {}`,
	}
	for _, part := range harmlessErrors {
		_, err := parser.ResultFromAST(must.Get(parseSyntax("a.proto", files[part])), false, reporter.NewHandler(nil))
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%q gives %v, and not %q", files[part], err, part)
		}
	}
	for _, text := range files {
		if f, err := readText("a.proto", text); err != nil || len(f.Source.MessageType) != 1 {
			t.Errorf("%q is read as %v, with the error %v", text, f.Source, err)
		}
	}
	if _, err := readText("a.proto", `message A { optional int32 a = 0; }`); err == nil {
		t.Error("an error that affects records is ignored too")
	}
}
