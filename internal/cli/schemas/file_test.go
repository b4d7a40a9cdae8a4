package schemas

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/quire-log/quire/internal/testing/must"

	"github.com/quire-log/quire/internal/admin/manage"
)

func TestFilesReadAsPeopleSaveThem(t *testing.T) {
	const clean = "// Größe\nmessage A {}\n"
	windows := strings.ReplaceAll(clean, "\n", "\r\n")
	powerShell, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(windows)
	must.Succeed(t, err)
	for _, saved := range []string{clean, "\ufeff" + clean, windows, powerShell, strings.ReplaceAll(clean, "\n", "\r")} {
		if got, err := readText(strings.NewReader(saved)); got != clean || err != nil {
			t.Errorf("%q reads as %q, %v", saved, got, err)
		}
	}
	for saved, want := range map[string]string{
		"\n// Gr\xf6\xdfe\n": "line 2 is not UTF-8", "\ufeff \r\n": "empty", strings.Repeat(" ", fileBytesMax+1): "larger than",
	} {
		if _, err := readText(strings.NewReader(saved)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %q", saved, err, want)
		}
	}
}

func TestTypeOf(t *testing.T) {
	for _, c := range []struct{ path, text, want string }{
		{"a.AVSC", `{"type":"string"}`, "AVRO"},
		{"a.proto", "{", "PROTOBUF"},
		{"a.json", `{"type":"record","name":"A","fields":[]}`, "AVRO"},
		{"a.json", `{"type":"object"}`, "JSON"},
		{"-", `{"$schema":"x","type":"string"}`, "JSON"},
		{"-", "/* a */ // b\n" + `["null","int"]`, "AVRO"},
		{"-", "// a\nsyntax = \"proto3\";", "PROTOBUF"},
		{"-", `{"type":"string"}`, "give --type"},
		{"-", `{'type':'record'}`, "not valid JSON"},
		{"-", "<html>", "give --type"},
		{"a.avdl", "protocol P {}", "Avro IDL"},
	} {
		got, err := manage.SchemaTypeOf(c.path, c.text, "--type")
		if (err == nil && got.String() != c.want) || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s %s: got %v, %v, want %s", c.path, c.text, got, err, c.want)
		}
	}
}

func TestParseReference(t *testing.T) {
	if r, ok := parseReference("a/b.proto=:.eu:money:2"); !ok || r.Name != "a/b.proto" || r.Subject != ":.eu:money" || r.Version != 2 {
		t.Errorf("got %v, %v", r, ok)
	}
	for _, text := range []string{"a", "a=b", "=b:1", "a=:1", "a=b:0", "a=b:latest"} {
		if _, ok := parseReference(text); ok {
			t.Errorf("%q was accepted", text)
		}
	}
}
