package javacompat

import (
	"encoding/json"
	"testing"
)

// Valid JSON parses, and neither the error for other text nor an accessor panics.
func FuzzParseJSON(f *testing.F) {
	for _, seed := range []string{`{"version":1,"partitions":[{"topic":"t","replicas":[1,2.0]}]}`, `{"a":[1,]}`, "{\r\n\"é\":", ``} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := ParseJSON(text, "Exception", "")
		if err != nil {
			if json.Valid([]byte(text)) {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		fields, _ := v.Object()
		for _, field := range fields {
			_, _ = field.Int32s()
			_, _ = field.Strs()
			_ = field.Source()
		}
	})
}
