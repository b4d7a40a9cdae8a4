package javacompat

import (
	"strings"
	"testing"
)

// The wording depends on the messages of Go's decoder, which a release of Go may change.
func TestComplaintsAboutJSON(t *testing.T) {
	for text, want := range map[string]string{
		"{\"a\":\"x\ny\"}": "Illegal unquoted character ((CTRL-CHAR, code 10))",
		`{a:1}`:            "('a' (code 97)): was expecting double-quote to start field name",
		`{"a":1 "b":2}`:    "was expecting comma to separate Object entries",
		`{"a" 1}`:          "('1' (code 49)): was expecting a colon",
		`[1 2]`:            "('2' (code 50)): was expecting comma to separate Array entries",
		`{"a":xyz}`:        "Unrecognized token 'xyz'",
		`{"a":[1`:          "Unexpected end-of-input",
	} {
		if _, err := ParseJSON(text, "Exception", ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
