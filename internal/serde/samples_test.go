package serde

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/testing/must"
)

// A sample is a record of another library; testdata/samples/generate writes them.
type sample struct {
	Name          string
	Value, Header []byte
	Registry      map[string]sr.Schema // by the path of the request
	Sent          string
	Message       string
	ReadOnly      bool // its JSON cannot be written back
}

// serveSchemas answers by the path and query of a request or, failing that, by its path.
func serveSchemas(t *testing.T, answers map[string]any) *Registry {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := answers[r.URL.RequestURI()]
		if !ok {
			answer, ok = answers[r.URL.Path]
		}
		if status, isStatus := answer.(int); isStatus {
			w.WriteHeader(status)
		} else if !ok {
			http.NotFound(w, r)
		} else if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return open(t, URLKey, server.URL)
}

// sameJSON keeps integers exact, and takes 1.0 for 1.
func sameJSON(a, b []byte) bool {
	var same func(a, b any) bool
	same = func(a, b any) bool {
		if reflect.TypeOf(a) != reflect.TypeOf(b) || countParts(a) != countParts(b) {
			return false
		}
		switch a := a.(type) {
		case json.Number:
			return must.Get(exactNumber(a)).Cmp(must.Get(exactNumber(b.(json.Number)))) == 0
		case []any:
			return slices.EqualFunc(a, b.([]any), same)
		case map[string]any:
			return maps.EqualFunc(a, b.(map[string]any), same)
		}
		return a == b
	}
	return json.Valid(a) && same(must.Get(parseJSON(a)), must.Get(parseJSON(b)))
}

func TestRecordsOfOtherLibraries(t *testing.T) {
	for _, file := range []string{"java.jsonl", "python.jsonl"} {
		lines := must.Get(os.ReadFile("testdata/samples/" + file))
		if len(lines) == 0 {
			t.Fatal(file, "is empty")
		}
		for line := range bytes.Lines(lines) {
			var s sample
			must.Succeed(t, json.Unmarshal(line, &s))
			t.Run(s.Name, s.check)
		}
	}
}

func (s sample) check(t *testing.T) {
	answers := map[string]any{}
	for path, schema := range s.Registry {
		if answers[path] = schema; strings.HasPrefix(path, "/schemas/") {
			answers["/subjects/t-value/versions/latest"] = sr.SubjectSchema{ID: 1, Schema: schema}
		}
	}
	registry, field := serveSchemas(t, answers), Field{Topic: "t", Data: s.Value, Header: s.Header}
	d := registry.Decode(t.Context(), field, Auto)
	if !sameJSON(d.JSON, []byte(s.Sent)) || d.Message != s.Message {
		t.Fatalf("got %s of the message %q\nsent %s", describe(d), d.Message, s.Sent)
	}
	e := must.Get(registry.Encoder(t.Context(), "t-value", s.Message))
	if template := must.Get(e.Template()); !json.Valid(template) {
		t.Errorf("the template is not JSON: %s", template)
	} else if _, err := e.Encode(template); err != nil && d.Format != JSONSchema { // a template knows nothing of bounds
		t.Errorf("the template %s: %v", template, err)
	}
	if s.ReadOnly {
		return
	}
	written, err := e.Encode(d.JSON)
	must.Succeed(t, err)
	_, want, err := schemaRefOf(field)
	must.Succeed(t, err)
	got := written[idPrefixBytes:]
	// The bytes of Protobuf and JSON leave an order or white space open, and those of an Avro map an order.
	if again := registry.Decode(t.Context(), Field{Data: got, Header: idOf(field)}, Schema); !sameJSON(again.JSON, d.JSON) {
		t.Errorf("written again, it is %s", describe(again))
	}
	if d.Format == Avro && !bytes.Equal(got, want) && !strings.Contains(s.Name, "containers") {
		t.Errorf("it is written as %x, want %x", got, want)
	}
}

// idOf returns the part of a field that names its schema.
func idOf(f Field) []byte {
	if f.Header != nil {
		return f.Header[:guidPrefixBytes]
	}
	return f.Data[:idPrefixBytes]
}

// countParts counts the items of an array, or the members of an object.
func countParts(v any) int {
	items, _ := v.([]any)
	members, _ := v.(map[string]any)
	return len(items) + len(members)
}

// parseJSON parses a text that holds exactly one JSON value. Numbers become json.Number, so they are not rounded.
func parseJSON(text []byte) (v any, _ error) {
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err := d.Decode(&v)
	return v, err
}
