package mirror

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAnExportReplacesNoOtherRecords(t *testing.T) {
	d := &exportDir{marshal: func(r *kgo.Record) ([]byte, error) { return r.Value, nil }}
	dir := filepath.Join(t.TempDir(), "late")
	for _, c := range []struct{ dir, values, want string }{
		{"", "", "<nil>"}, {"", "a", "add --export"}, {dir, "", "<nil>"}, {dir, "a fail", "unexpected EOF"},
		{dir, "a b", "<nil>"}, {dir, "a b", "<nil>"}, {dir, "c", "has other records"},
	} {
		d.path = c.dir
		_, err := d.export("t", func(yield func(*kgo.Record, error) bool) {
			for value := range strings.FieldsSeq(c.values) {
				if !yield(kgo.StringRecord(value), map[string]error{"fail": io.ErrUnexpectedEOF}[value]) {
					return
				}
			}
		})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	text, readErr := os.ReadFile(filepath.Join(dir, "t.jsonl"))
	files, listErr := os.ReadDir(dir)
	if err := errors.Join(readErr, listErr); err != nil || string(text) != "a\nb\n" || len(files) != 1 {
		t.Errorf("got %q and the files %v: %v", text, files, err)
	}
}

func TestARefusedExportNamesTheTopic(t *testing.T) {
	_, err := (&exportDir{}).export("t+older", func(yield func(*kgo.Record, error) bool) { yield(kgo.StringRecord("a"), nil) })
	if !strings.HasPrefix(fmt.Sprint(err), "topic t has") {
		t.Errorf("got %v", err)
	}
}
