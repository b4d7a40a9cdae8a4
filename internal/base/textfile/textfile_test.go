package textfile

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestDecode(t *testing.T) {
	for _, raw := range []string{"aé", "\xef\xbb\xbfaé", "\xff\xfea\x00\xe9\x00", "\xfe\xff\x00a\x00\xe9", "a\x00\xe9\x00", "\x00a\x00\xe9"} {
		if got, unicode, err := Decode([]byte(raw)); string(got) != "aé" || unicode != (raw != "aé") || err != nil {
			t.Errorf("Decode(%q) = %q, %v, %v", raw, got, unicode, err)
		}
	}
	for _, raw := range []string{"\xff\xfea", "\xff\xfe\x00\x00a\x00\x00\x00"} {
		if _, _, err := Decode([]byte(raw)); err == nil {
			t.Errorf("Decode(%q) succeeded", raw)
		}
	}
}

var joinedFiles = []struct{ raw, want string }{
	{"\ufeffa\r\n\ufeffb\r\n", "a|b|"},
	{"a\n\ufeff\ufeffb\ufeff", "a|b"},
	{"\ufeffa\r\ufeffb\r\x1a", "a|b|"},
	{"\xff\xfea\x00\n\x00\xff\xfeb\x00", "a|b"},
	{"\xff\xfea\x00\n\x00\xfe\xff\x00b\x00\n\x1a", "a|b|"},
	{"\xff\xfea\x00\n\x00\x2d\x4e\n\x00", "a|中|"},
	{"x\n\ufeffa\ufeffb\n", "line 2 has a byte order mark"},
	{"\xff\xfea\x00\xff\xfeb\x00", "line 1 has a byte order mark"},
	{"\xff\xfea\x00\n\x00bob\n", "may be UTF-8"},
	{"\xfe\xff\x00a\x00\n\ufeffbo\n", "may be UTF-8"},
	{"\xff\xfea\x00\n\x00bo\n", "odd number of bytes"},
	{"a\n\xff\xfeb\x00", "different encodings"},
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
