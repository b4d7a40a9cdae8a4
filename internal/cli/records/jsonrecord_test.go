package records

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

func TestJSONOnATerminalHasNoControlCharacters(t *testing.T) {
	var out bytes.Buffer
	err := json.NewEncoder(command.TerminalJSON{Writer: &out}).Encode("ü\x1b\x7f\u009b\u202e")
	if err != nil || out.String() != `"ü\u001b\u007f\u009b\u202e"`+"\n" {
		t.Errorf("got %q, %v", &out, err)
	}
}

// A record survives being printed as JSON and read again, and no line breaks the reader.
func FuzzJSONRecord(f *testing.F) {
	f.Add([]byte(`{"key":"k","value":null,"headers":[{"key":"h","valueBase64":"/w=="}]}`))
	f.Add([]byte("\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := fromJSON(b)
		if err != nil {
			r.Record = &kgo.Record{Key: b, Value: b}
		}
		line, err := json.Marshal(serde.ToJSON(r.Record))
		if err != nil {
			t.Fatal(err)
		}
		if again, err := fromJSON(line); err != nil || !bytes.Equal(again.Key, r.Key) || !bytes.Equal(again.Value, r.Value) || len(again.Headers) != len(r.Headers) {
			t.Errorf("%s became %+v (%v)", line, again, err)
		}
	})
}

func TestUncommittedRecordOfAnExportIsRefused(t *testing.T) {
	for _, state := range []string{"aborted", "open"} {
		if r, err := fromJSON([]byte(`{"value":"v","transaction":"` + state + `"}`)); err == nil {
			t.Errorf("a record of an %s transaction is produced as %+v", state, r)
		}
	}
}
