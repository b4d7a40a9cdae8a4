package serde

import (
	"strings"
	"testing"
)

func TestReadable(t *testing.T) {
	deep := strings.Repeat(`["]\"]",`, 5000) + "1" + strings.Repeat("]", 5000)
	for text, want := range map[string]string{
		`{"a":[9007199254740993]}`: "{\n  \"a\": [\n    9007199254740993\n  ]\n}\n",
		"message A {}\n":           "message A {}\n",
		deep:                       deep + "\n",
	} {
		if got := Readable(text); got != want {
			t.Errorf("%.40q became %.80q", text, got)
		}
	}
}
