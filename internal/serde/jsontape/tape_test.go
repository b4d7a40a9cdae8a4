package jsontape

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/testing/must"
)

// tree returns what encoding/json makes of a value.
func tree(t *Tape, v Value) any {
	switch t.Kind(v) {
	case orderedjson.Bool:
		return string(t.Text(v)) == "true"
	case orderedjson.Number:
		return json.Number(t.Text(v))
	case orderedjson.String:
		return string(t.Text(v))
	case orderedjson.Array:
		items := make([]any, t.Len(v))
		for i, item := range t.Parts(v) {
			items[i] = tree(t, item)
		}
		return items
	case orderedjson.Object:
		members := map[string]any{}
		for i, member := range t.Parts(v) {
			if members[string(t.Text(NameOf(member)))] = tree(t, member); len(members) != i+1 || i >= t.Len(v) {
				return "a name is visible twice"
			}
		}
		return members
	}
	return nil
}

// keeps I1, I2
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		` { "a" : [1, -0.5e+3, true, false, null, {}, []], "b":{"a":1,"\u0061":{"c":2},"d":3}} `, `"\"\\\/\b\f\n\r\t\u00fcü"`,
		`"\ud83d\ude00\ud83d\u0041\ude00"`, "", "01", "1.", "-", "1e", "[1,]", "[,1]", "[1 2]", `{"a"}`, `{"a":1,}`, `{1:1}`, `"\x"`,
		`"\u12"`, `"\u+123"`, "\"\n\"", `"a`, `"\`, "tru", "nullx", "{} {}", "[\x00]", "[}",
	} {
		f.Add([]byte(text))
	}
	var tape Tape
	f.Fuzz(func(t *testing.T, text []byte) {
		err := tape.Parse(text)
		if !utf8.Valid(text) || errors.Is(err, ErrTooDeep) || bytes.ContainsAny(text, "NI") {
			return
		}
		if (err == nil) != json.Valid(text) {
			t.Fatalf("%q gives %v", text, err)
		}
		var want any
		decoder := json.NewDecoder(bytes.NewReader(text))
		if decoder.UseNumber(); err == nil && (decoder.Decode(&want) != nil || !reflect.DeepEqual(tree(&tape, Root), want)) {
			t.Errorf("%q gives %v, want %v", text, tree(&tape, Root), want)
		}
	})
}

// keeps I1, I3
func TestPythonsNumbersAndTheDepth(t *testing.T) {
	var tape Tape
	nested := func(depth int) []byte { return []byte(strings.Repeat("[", depth) + strings.Repeat("]", depth)) }
	must.Succeed(t, tape.Parse([]byte("[NaN,Infinity,-Infinity]")), tape.Parse(nested(DepthMax)))
	if err := tape.Parse(nested(DepthMax + 1)); !errors.Is(err, ErrTooDeep) {
		t.Errorf("got %v", err)
	}
	if err := tape.Parse([]byte("[\n -NaN]")); err == nil || err.Error() != "line 2, column 3: unexpected character 'N'" {
		t.Errorf("got %v", err)
	}
}
