package table

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func export(parts, fields string, values ...string) (string, error) {
	var out strings.Builder
	writeLine := func(line string) error {
		_, err := out.WriteString(line + "\n")
		return err
	}
	e := must.Get(NewExport(writeLine, strings.Fields(parts), strings.Fields(fields)))
	for i, value := range values {
		s := Source{Offset: int64(i), Key: Data{Bytes: []byte("\xff")}}
		if value != "" {
			s.Value.Bytes = []byte(value)
		}
		if err := e.Add(&s); err != nil {
			return "", err
		}
	}
	err := e.Finish()
	return out.String(), err
}

func TestExport(t *testing.T) {
	const first, second = `{"a":12345678901234567890.10,"b":{"c":-5,"d":[true]}}`, `{"e":"=1+1","a":"","b.c":"-5","=f":null}`
	for _, c := range []struct{ parts, fields, want string }{
		{"value", "a b.c b.d.0 e", "a,b.c,b.d.0,e\n12345678901234567890.10,-5,true,\n\"\",-5,,'=1+1\n,,,\n"},
		{"offset key", "", "kafka.offset,kafka.key\n0,base64:/w==\n1,base64:/w==\n2,base64:/w==\n"},
		{"value offset", "", "kafka.offset,a,b,e,b.c,'=f\n" + `0,12345678901234567890.10,"{""c"":-5,""d"":[true]}",,,` +
			"\n1,\"\",,'=1+1,-5,\n2,,,,,\n"},
	} {
		if got, err := export(c.parts, c.fields, first, second, ""); got != c.want || err != nil {
			t.Errorf("%s, %s: %q, %v", c.parts, c.fields, got, err)
		}
	}
	if got, err := export("value", "", "", "@text", `{"a":1}`); got != "kafka.value,a\n,\n'@text,\n,1\n" || err != nil {
		t.Errorf("values that are no objects: %q, %v", got, err)
	}
	if got, err := export("value", "", "-5", "-1.5e-3", "-1e"); got != "kafka.value\n-5\n-1.5e-3\n'-1e\n" || err != nil {
		t.Errorf("values that are numbers: %q, %v", got, err)
	}
	if got, err := export("value", "", `{"a":1}`, `{"a":null}`); got != "a,kafka.value\n1,\n,{}\n" || err != nil {
		t.Errorf("an object without values: %q, %v", got, err)
	}
	if _, err := export("value", "a", "text"); err == nil {
		t.Error("a value without fields became an empty row")
	}
}

func FuzzDefuse(f *testing.F) {
	for _, text := range []string{"=1", " @a", "\tx", "''+1", "'", "-5", "-5+1", `="1"`, "＝1", "\ufeff=1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cell := defuse(text)
		start := strings.TrimLeft(cell, " \t\r\n\ufeff")
		if start != "" && strings.Contains("=+-@", start[:1]) && strings.Trim(start[1:], "0123456789.") != "" {
			t.Errorf("%q is a formula", cell)
		}
		if restoreText(cell) != text {
			t.Errorf("%q comes back as %q", text, restoreText(cell))
		}
	})
}
