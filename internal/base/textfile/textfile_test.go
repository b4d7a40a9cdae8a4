package textfile

import (
	"errors"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestDecode(t *testing.T) {
	for _, raw := range []string{"aé", "\xef\xbb\xbfaé", "\xff\xfea\x00\xe9\x00", "\xfe\xff\x00a\x00\xe9"} {
		if got, marked, err := Decode([]byte(raw)); string(got) != "aé" || marked != (raw != "aé") || err != nil {
			t.Errorf("Decode(%q) = %q, %v, %v", raw, got, marked, err)
		}
	}
	for _, raw := range []string{"\xff\xfea", "\xff\xfe\x00\x00a\x00\x00\x00", "a\x00\xe9\x00", "\x00a\x00\xe9"} {
		if _, _, err := Decode([]byte(raw)); err == nil {
			t.Errorf("Decode(%q) succeeded", raw)
		}
	}
}

func TestANamedEncoding(t *testing.T) {
	for _, c := range []struct {
		encoding, raw, want string
		err                 error
	}{
		{"windows-1250", "\xa3\xf3d\x9f", "Łódź", nil},
		{"cp1252", "\ufeffŁódź", "Łódź", nil},
		{"utf-16le", "a\x00", "a", nil},
		{"shift_jis", "a\n\x81\x20", "a\n", ErrOtherEncoding},
		{"utf-8", "a\xa3b", "a", ErrOtherEncoding},
	} {
		e, err := FindEncoding(c.encoding)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(NewReader(strings.NewReader(c.raw), e)); string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%q as %s is %q, %v", c.raw, c.encoding, got, err)
		}
	}
}

var joinedFiles = []struct{ raw, want string }{
	{"\ufeffa\rb\r\x1a", "a|b|"},
	{"\xff\xfea\x00\n\x00\x2d\x4e\n\x00", "a|中|"},
	{"\ufeffa\r\n\ufeffb\r\n", "line 2 has a byte order mark"},
	{"\xff\xfea\x00\xff\xfeb\x00", "line 1 has a byte order mark"},
	{"\xff\xfea\x00\n\x00\xfe\xff\x00b\x00\n", "may be in another encoding"},
	{"\xff\xfea\x00\n\x00bob\n", "may be in another encoding"},
	{"\xfe\xff\x00a\x00\n\ufeffbo\n", "may be in another encoding"},
	{"\xff\xfea\x00\n\x00bo\n", "different encodings"},
	{"a\n\xff\xfeb\x00", "zero byte"},
	{"a\x00\n\x00", "UTF-16 without a byte order mark"},
}

func TestLinesOfJoinedFiles(t *testing.T) {
	for _, c := range joinedFiles {
		lines, err := Lines([]byte(c.raw))
		if err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Lines(%q): %v, want %s", c.raw, err, c.want)
		}
		if err == nil && strings.Join(lines, "|") != c.want {
			t.Errorf("Lines(%q) = %q, want %s", c.raw, lines, c.want)
		}
	}
}

func FuzzLines(f *testing.F) {
	for _, c := range joinedFiles {
		f.Add([]byte(c.raw))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		lines, _ := Lines(raw)
		for _, line := range lines {
			if strings.ContainsAny(line, "\ufeff\r\n\x00") || !utf8.ValidString(line) {
				t.Errorf("Lines(%q) has %q", raw, line)
			}
		}
	})
}
